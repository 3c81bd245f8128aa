/** Scenarios in which releases change. */

import type { App } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { deploy, rollback, updateEnv } from '../../../src/platform/deploy/operations.js'
import { readCode } from '../../../src/platform/deploy/release-data.js'
import { readManifests } from '../../../src/platform/deploy/release-history.js'
import { listReleases } from '../../../src/platform/deploy/releases.js'
import { readSpec } from '../../../src/platform/deploy/spec.js'
import { chunkNames, storedChunks } from './chunks.js'
import { intercept } from './machine.js'
import { CAUSES, type Model } from './model.js'
import { APP, MAX_HOSTS, type Platform } from './platform.js'

/** Under load, a deploy fails no call and repeats no task. After it has returned, old code takes no new work. */
export async function deployUnderLoad(platform: Platform, model: Model): Promise<void> {
  const { cluster, random } = platform
  const context = platform.context()
  model.taskMs = random.pick([300, 2_500])
  await platform.deploy(model.program(), { minHealthyTime: 0 })
  const app = await platform.addCaller()
  const oldRun = await app.start('approval')
  const changes = [
    () => platform.deploy(model.program({ taskVersion: 2 })),
    () => platform.deploy(model.program({ taskVersion: 2, maxHosts: random.pick([1, MAX_HOSTS]) })),
    random.pick<() => Promise<unknown>>([
      () => rollback(context),
      () => updateEnv(context, { COLOR: { value: 'red' } }),
      () => platform.addMachine().then(() => platform.machines[0]!.close()),
    ]),
  ]
  let isChanging = true
  const change = async () => {
    for (const [step, apply] of changes.entries()) {
      await apply()
      const fromMs = cluster.nowMs
      const { release } = await readSpec(context)
      if (step === 0) await oldRun.signal('go')
      await platform.sleep(random.between(2_000, 5_000))
      const stale = model.executions.find(
        (each) => each.what !== 'finished' && each.atMs > fromMs && each.release !== release,
      )
      platform.check(stale === undefined, `release ${release} is active, but ${JSON.stringify(stale)} ran`)
    }
    isChanging = false
  }
  const [ids] = await Promise.all([applyLoad(platform, app, () => isChanging), change()])
  await platform.until('all runs are done', () => ids.every((id) => model.find('finished', id).length > 0), 120_000)
  for (const id of ids) platform.check(model.find('started', id).length === 1, `the task of ${id} was repeated`)
  platform.check((await oldRun.result({ timeout: '10s' })) === 1, 'an open run did not get its version of a task')
  const vote = (await oldRun.describe()).steps.find(({ type }) => type === 'child')!
  platform.check(vote.value === 1, 'an open run did not get its version of a child workflow')
}

/** Makes calls and starts runs, and returns the ids of the runs. */
export async function applyLoad(
  platform: Platform,
  app: App,
  isWanted: () => boolean,
  { needsHost = true } = {},
): Promise<string[]> {
  const ids: string[] = []
  while (isWanted()) {
    const id = `run ${ids.length}`
    const [count] = await Promise.all([app.entity('counter', 'x').add!(), CAUSES.task(app, id)])
    platform.check(count === ids.push(id), `call ${ids.length} was counted as call ${count}`)
    await platform.sleep(platform.random.between(0, 800))
    const { hosts } = platform.plans.get(APP)!
    platform.check(
      !needsHost || hosts.some(({ phase, tasks }) => phase === 'ready' && tasks === null),
      'no host was ready',
    )
    if (hosts.filter(({ phase }) => phase === 'ready').length >= MAX_HOSTS) platform.count('calls at maxHosts')
  }
  return ids
}

/** A deploy that is killed before any of its writes leaves the old or the new release, and the next one cleans up. */
export async function killedDeploys(platform: Platform, model: Model): Promise<void> {
  const context = platform.context()
  await platform.deploy(model.program())
  const counter = (await platform.addCaller()).entity('counter', 'x')
  for (let writes = 0, isKilled = true; isKilled; writes++) {
    const before = await readSpec(context)
    isKilled = await new Promise<boolean>((resolve, reject) => {
      let left = writes
      const db = intercept(context.db, (method) => isWrite(method) && left-- <= 0 && new Promise(() => resolve(true)))
      deploy({ ...context, db }, platform.bundle(model.program()), { minHealthyTime: 0 }).then(
        () => resolve(false),
        reject,
      )
    })
    const { release, candidate } = await readSpec(context)
    platform.check([before.release, before.lastReserved + 1].includes(release), `release ${release} became active`)
    for (const stored of await listReleases(context))
      if (stored.release === release || stored.release === candidate) {
        const { length } = await readCode(context, stored.release)
        platform.check(length === stored.bytes, `release ${stored.release} is incomplete`)
      }
    const isServed = async () => ((await counter.describe!()) as { release: number }).release === release
    await platform.until(`release ${release} serves`, isServed)
  }
  const { history, lastReserved } = await readSpec(context)
  for (let release = 1; release <= lastReserved; release++) {
    const rows = await context.db.getMany([
      deployKeys.release(APP, release),
      deployKeys.manifest(APP, release),
      deployKeys.code(APP, release, 0),
    ])
    platform.check(
      rows.every((row) => (row !== undefined) === history.includes(release)),
      `release ${release} is partly stored`,
    )
  }
  const used = await Promise.all(history.map(async (release) => chunkNames(await readCode(context, release))))
  const stored = await storedChunks(context)
  platform.check(`${stored}` === `${[...new Set(used.flat())].sort()}`, `the stored chunks are ${stored}`)
}

/** However deploys and rollbacks interleave, the version of an entity type never goes down. */
export async function racingDeploys(platform: Platform, model: Model): Promise<void> {
  const { random } = platform
  const db = intercept(
    platform.db,
    (method) => isWrite(method) && random.chance(0.5) && platform.sleep(random.between(0, 800)),
  )
  const context = { ...platform.context(), db }
  let { release } = await platform.deploy(model.program())
  for (let entityVersion = 2; entityVersion <= 5; entityVersion++) {
    const raise = () => deploy(context, platform.bundle(model.program({ entityVersion })), { raiseVersion: true })
    const undo = () => platform.sleep(random.between(0, 2_000)).then(() => rollback(context, release))
    const results = await Promise.allSettled([raise(), raise(), undo(), undo()])
    for (const result of results) {
      if (result.status === 'fulfilled') continue
      const isRefusal =
        result.reason instanceof HoldfastError &&
        /another deploy|cannot read|cancelled|was replaced/.test(result.reason.message)
      if (!isRefusal) throw result.reason
      platform.count('refusals')
    }
    const cancelled = results.some((each) => each.status === 'rejected' && /cancelled/.test(each.reason.message))
    if (cancelled) await raise()
    release = (await readSpec(context)).release!
    const { types } = (await readManifests(context, [release])).get(release)!
    const { schemaVersion } = types.find(({ type }) => type === 'counter')!
    platform.check(schemaVersion === entityVersion, `version ${schemaVersion} is active after version ${entityVersion}`)
  }
}

function isWrite(method: string): boolean {
  return ['put', 'batch', 'delete'].includes(method)
}
