/** Scenarios in which apps go to sleep and must wake again. */
import { HoldfastError } from '../../../src/common/base/errors.js'
import { EPOCH_MS } from '../../../src/testing/simulator/world/process.js'
import { injectFaults } from './faults.js'
import { HOST_LIMITS } from './machine.js'
import { CAUSES, type Model } from './model.js'
import { APP, type Platform } from './platform.js'

export const PENDING_WORK_APPS = ['north', 'south', 'west']
const LATENESS_MS = 10_000
const LATE_COMMIT_MS = 70_000
/** Long enough for the app to go to sleep first. */
const LONG_DELAY_MS = 140_000

interface Work {
  readonly id: string
  readonly dueMs: number
  /** Set if a host that counted as lost may have committed the work: when the scaler must have found it. */
  readonly foundByMs?: number
}

/** With no further calls, all acknowledged work gets done within ten seconds of its time, once the faults have ended. */
export async function pendingWork(platform: Platform, model: Model): Promise<void> {
  const { cluster } = platform
  const apps = PENDING_WORK_APPS
  await Promise.all(apps.map((app) => platform.deploy(model.program(), { app })))
  const callers = await Promise.all(apps.map((app) => platform.addCaller(app)))
  let isCalling = true
  const faults = injectFaults(platform, () => isCalling)
  const works = (await Promise.all(callers.map((caller) => leaveWork(platform, caller)))).flat()
  isCalling = false
  await faults
  const faultsEndedMs = cluster.nowMs
  // The backoff after the last crash is part of that fault. A runner that was partitioned has yet to record it.
  await platform.sleep(LATENESS_MS)
  const retriesMs = [...platform.plans.values()].flatMap(({ crashes }) =>
    crashes.map(({ retryAt }) => retryAt - EPOCH_MS),
  )
  const healedMs = Math.max(faultsEndedMs, ...retriesMs)
  const deadlineOf = ({ dueMs, foundByMs = 0 }: Work) => Math.max(Math.max(healedMs, dueMs) + LATENESS_MS, foundByMs)
  await platform.sleep(Math.max(cluster.nowMs, healedMs, ...works.map(deadlineOf)) - cluster.nowMs)
  // A call whose outcome is unknown may have left a timer.
  await platform.untilAsleep(LONG_DELAY_MS)
  // Work that ran but was never committed runs again now, and so misses its deadline.
  await Promise.all(apps.map(async (app) => (await platform.addCaller(app)).entity('counter', 'x').add!()))
  await platform.sleep(3_000)
  for (const work of works) {
    const atMs = model.find('finished', work.id).at(-1)?.atMs ?? Number.POSITIVE_INFINITY
    platform.check(atMs <= deadlineOf(work), `${work.id} was done at ${atMs} ms, not by ${deadlineOf(work)} ms`)
  }
}

async function leaveWork(platform: Platform, caller: Awaited<ReturnType<Platform['addCaller']>>): Promise<Work[]> {
  const { cluster, random } = platform
  const app = caller.options.name
  const works: Work[] = []
  for (let left = 1 + random.below(2); left > 0; left--) {
    const [name, cause] = random.pick(Object.entries(CAUSES))
    const id = `${name} ${left} of ${app}`
    const delayMs = name === 'timer' || name === 'sleep' ? random.pick([3_000, 15_000, LONG_DELAY_MS]) : 0
    await platform.sleep(random.between(0, 9_000))
    try {
      // Outlast the wake key, which would otherwise start the next host whatever work there is.
      for (let call = 0; call < 4; call++) await caller.entity('counter', 'x').add!().then(() => platform.sleep(1_400))
      await cause(caller, id, delayMs)
    } catch (error) {
      if (error instanceof HoldfastError && /UNAVAILABLE|OUTCOME_UNKNOWN|DEADLINE/.test(error.code)) continue
      throw error
    }
    const { lostAt, hosts } = platform.plans.get(app)!
    const hasLostHost = lostAt !== null && platform.children(app).length > hosts.length
    works.push({
      id,
      dueMs: cluster.nowMs + delayMs,
      ...(hasLostHost && { foundByMs: cluster.nowMs + LATE_COMMIT_MS }),
    })
    platform.count(`work: ${name}`)
    if (random.chance(0.7)) for (const child of platform.children(app)) child.kill('on purpose')
  }
  await caller.close()
  return works
}

/**
 * Work is found even if it is committed after the app has gone to sleep, by a host that the scaler does not know. It
 * must be done within 70 seconds.
 */
export async function lateCommit(platform: Platform, model: Model): Promise<void> {
  await platform.deploy(model.program(), { minHealthyTime: 0 })
  const host = await (platform.random.chance(0.5) ? lostHost(platform) : selfManagedHost(platform, model))
  await platform.random.pick([CAUSES.timer, CAUSES.task, CAUSES.consumer])(host, 'late', 1_000)
  host.crash()
  for (const machine of platform.machines) if (machine.process.isPaused) machine.crash()
  await platform.until('the late work is done', () => model.find('finished', 'late').length > 0, LATE_COMMIT_MS)
}

async function lostHost(platform: Platform) {
  // A second host may still be booting.
  const child = platform.children().find(({ host }) => host?.state === 'up')
  const host = child!.host!
  child!.ignoresPlan = true
  child!.machine.process.pause()
  host.pause()
  await platform.addMachine()
  await platform.until('the host counts as lost', () => platform.plans.get(APP)!.hosts.length === 0)
  await platform.sleep(platform.random.between(1_000, 20_000))
  host.resume()
  return host
}

async function selfManagedHost(platform: Platform, model: Model) {
  await platform.untilAsleep()
  await platform.sleep(platform.random.between(1_000, 20_000))
  const modules = model.program().load({ release: 0, env: {}, sleep: () => new Promise(() => {}) })
  return platform.hosts.add('host', { name: APP, modules, limits: HOST_LIMITS })
}

/** A call at any moment of a shutdown is answered and runs once, even if no runner is there to see its first wake. */
export async function callDuringShutdown(platform: Platform, model: Model): Promise<void> {
  const { random } = platform
  await platform.deploy(model.program(), { minHealthyTime: 0 })
  const counter = (await platform.addCaller()).entity('counter', 'x')
  const hostsPerWake = Math.min(2, platform.machines.length)
  for (let round = 1; round <= 6; round++) {
    await platform.until('the host is stopping', () => platform.children().every(({ isStopping }) => isStopping))
    await platform.sleep(random.between(0, random.pick([10, 200])))
    const hasOutage = random.chance(0.15)
    if (hasOutage) for (const machine of platform.machines) machine.crash()
    const [count] = await Promise.all([
      counter.add!(),
      hasOutage && platform.sleep(7_000).then(() => platform.addMachine()),
    ])
    platform.check(count === round, `call ${round} was counted as call ${count}`)
    const { lastHostId } = platform.plans.get(APP)!
    platform.check(
      lastHostId <= hostsPerWake * (1 + round),
      `${lastHostId} hosts were planned for a deploy and ${round} calls`,
    )
  }
}
