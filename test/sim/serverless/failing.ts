/** Scenarios in which a release or a runner fails during a rollout. */
import { rollback, setStopped, updateEnv } from '../../../src/platform/deploy/operations.js'
import { applyLoad } from './deploying.js'
import type { Child, Machine, Program } from './machine.js'
import type { Model } from './model.js'
import type { Platform } from './platform.js'

interface Defect {
  /** Whether it shows only after the deploy has returned. */
  readonly isLate?: true
  /** Called when a host has loaded the code. `hasWorked` tells whether this release has run a command or task since. */
  strike(child: Child, hasWorked: () => boolean): void
}

/** Calls `action` when the child's host has been open for `ms`. */
function after(child: Child, ms: number, action: () => void): void {
  child.onReady = () => child.host!.process.clock.setTimer(ms, action)
}

export const DEFECTS: Readonly<Record<string, Defect>> = {
  'fails to start': { strike: (child) => child.kill('boom') },
  'crashes after 1.5 s': { strike: (child) => after(child, 1_500, () => child.kill('boom')) },
  'hangs after 2 s': { strike: (child) => after(child, 2_000, () => child.hang()) },
  'runs out of memory after 12 s': { isLate: true, strike: (child) => after(child, 12_000, () => child.kill('boom')) },
  'crashes under traffic': {
    isLate: true,
    strike: (child, hasWorked) => {
      const check = () => (hasWorked() ? child.kill('boom') : child.host!.process.clock.setTimer(20, check))
      after(child, 0, check)
    },
  },
}

export function withDefect(program: Program, model: Model, { strike }: Defect): Program {
  return {
    ...program,
    load(runtime) {
      const { child, release } = runtime
      const { length } = model.executions
      if (child) strike(child, () => model.executions.slice(length).some((each) => each.release === release))
      return program.load(runtime)
    },
  }
}

/** A release that crashes is rolled back, no call fails meanwhile, and the deploy fails if the crash comes early. */
export async function badRelease(platform: Platform, model: Model, name?: string): Promise<void> {
  const chosen = name ?? platform.random.pick(Object.keys(DEFECTS))
  const defect = DEFECTS[chosen]!
  platform.count(`defect: ${chosen}`)
  // The app must still be awake when the load begins, or it would have no old host to keep.
  await platform.deploy(model.program(), { minHealthyTime: 0 })
  const app = await platform.addCaller()
  let isChanging = true
  const change = async () => {
    const outcome = await platform.deploy(withDefect(model.program(), model, defect)).then(() => 'succeeded', String)
    const isReported = outcome.includes('release 2 of shop crashed, and was rolled back to release 1')
    platform.check(isReported || (defect.isLate === true && outcome === 'succeeded'), `the deploy has ${outcome}`)
    const isRolledBack = async () => {
      const { release, failedRelease, hosts } = await platform.status()
      return release === 1 && failedRelease?.release === 2 && hosts.every((host) => host.release === 1)
    }
    await platform.until('release 2 is rolled back', isRolledBack, 120_000)
    isChanging = false
  }
  const [ids] = await Promise.all([applyLoad(platform, app, () => isChanging, { needsHost: !defect.isLate }), change()])
  await platform.until('all runs are done', () => ids.every((id) => model.find('finished', id).length > 0), 120_000)
  const { state } = await platform.status()
  platform.check(state !== 'crashing', 'the app is still crashing after its rollback')
}

/** Each starts a fault of a machine with a host, and returns the function that ends it. */
export const OUTAGES: Readonly<Record<string, (machine: Machine) => () => void>> = {
  'runner paused': ({ process }) => {
    process.pause()
    return () => process.resume()
  },
  'runner cut off from the store': (machine) => machine.partition(),
  'machine cut off from the store': (machine) => {
    const heals = [machine.partition(), ...[...machine.children].map(({ host }) => host!.partition('nodes'))]
    return () => heals.map((heal) => heal())
  },
  'machine frozen': ({ process, children }) => {
    const processes = [process, ...[...children].map(({ host }) => host!.process)]
    for (const each of processes) each.pause()
    return () => processes.map((each) => each.resume())
  },
}

export const CHANGES: Readonly<Record<string, (platform: Platform, program: Program) => Promise<unknown>>> = {
  deploy: (platform, program) => platform.deploy(program),
  rollback: (platform) => rollback(platform.context()),
  'changed secret': (platform) => updateEnv(platform.context(), { KEY: { secret: 'new' } }),
  stop: (platform) => setStopped(platform.context(), true),
}

/** Once a command has returned, hosts of earlier generations run nothing new, during an outage of a runner or after it. */
export async function unreachableRunner(
  platform: Platform,
  model: Model,
  [outage, change] = [platform.random.pick(Object.keys(OUTAGES)), platform.random.pick(Object.keys(CHANGES))],
): Promise<void> {
  const { cluster, random } = platform
  platform.count(`outage: ${outage}`)
  const program = model.program({ minHosts: 2 })
  if (platform.machines.length < 2) await platform.addMachine()
  await platform.sleep(4_000)
  for (let release = 1; release <= 2; release++) await platform.deploy(program, { minHealthyTime: 1_000 })
  const isSteady = () => platform.children().filter(({ host }) => host?.state === 'up').length === 2
  await platform.until('two hosts run', () => platform.children().length === 2 && isSteady())
  const { generation } = await platform.status()
  const app = await platform.addCaller()
  let isCalling = true
  const load = async () => {
    for (let n = 0; isCalling; n++) {
      // Calls fail while the app is stopped.
      void app.entity('counter', `${n % 8}`).withOptions({ timeout: '2s' }).add!().catch(() => {})
      void app.start('job', { id: `${n}`, delayMs: 0, failures: 0 }).catch(() => {})
      await platform.sleep(400)
    }
  }
  const loaded = load()
  await platform.sleep(random.between(500, 2_000))
  const heal = OUTAGES[outage]!(random.pick(platform.machines.filter(({ children }) => children.size > 0)))
  await platform.sleep(random.pick([0, random.between(0, 8_000)]))
  await CHANGES[change]!(platform, program)
  const returnedMs = cluster.nowMs
  await platform.sleep(3_000)
  heal()
  await platform.sleep(3_000)
  isCalling = false
  await loaded
  const stale = model.executions.find(
    (each) => each.what !== 'finished' && each.atMs > returnedMs && each.generation! <= generation,
  )
  platform.check(
    stale === undefined,
    `after the ${change} had returned at ${returnedMs} ms, ${JSON.stringify(stale)} ran`,
  )
  const hasOldHost = () => platform.children().some(({ launch }) => launch.generation <= generation)
  await platform.until('the old hosts have exited', () => !hasOldHost())
  await setStopped(platform.context(), false)
  await platform.deploy(model.program(), { minHealthyTime: 0 })
}
