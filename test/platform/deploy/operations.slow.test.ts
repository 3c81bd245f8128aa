import { describe, expect, it, vi } from 'vitest'
import { entity, fn, graph, task } from '../../../src/app/index.js'
import { manifestOf } from '../../../src/platform/deploy/manifest.js'
import { deploy, rollback, setStopped, updateEnv } from '../../../src/platform/deploy/operations.js'
import { deleteRelease, listReleases, releasesToKeep } from '../../../src/platform/deploy/releases.js'
import { hasDeployment } from '../../../src/platform/deploy/spec.js'
import { DEFECTS, withDefect } from '../../sim/serverless/failing.js'
import { Model, SETTINGS } from '../../sim/serverless/model.js'
import { APP, withRunner } from '../../sim/serverless/platform.js'

const exporting = (...definitions: object[]) => ({ settings: SETTINGS, load: () => definitions })
const cart = (options: object = {}) =>
  entity('cart', { shards: 1, initialState: () => ({}), events: {}, ...options }, { commands: { ping: () => 'pong' } })

describe('a deploy', () => {
  it('refuses bad releases with advice, erases them, and leaves the previous one serving', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(cart({ version: 2 })))
      const refused = [
        [{ settings: SETTINGS, load: () => JSON.parse('{') }, 'failed to load'],
        [exporting(), 'pass --drop cart'],
        [exporting(task('other', () => {})), 'pass --drop cart'],
        [exporting(graph('cart', () => {})), 'stored as entity, not as workflow'],
        [exporting(cart({ version: 2, shards: 2 })), 'set shards: 1'],
        [exporting(cart({ version: 2, events: { added() {} } })), 'new event added, but is still version 2'],
        [exporting(cart({ version: 3 })), 'pass --raise-version'],
        [exporting(cart({ version: 3, initialState: () => ({ size: 0 }) })), 'add it with migrations: { 2:'],
        [exporting(cart()), 'deploy code with version 2 or higher'],
      ] as const
      for (const [program, advice] of refused) await expect(platform.deploy(program)).rejects.toThrow(advice)
      expect(await listReleases(platform.context())).toMatchObject([{ release: 1, status: 'active', author: 'ada' }])
      expect(await (await platform.addCaller()).entity('cart', 'a').ping!()).toBe('pong')
    }))

  it('stores a bundle of several parts, and needs a runner for its app', () =>
    withRunner(
      async (platform, machine) => {
        await deploy(platform.context(), platform.bundle(exporting(cart()), 600_000))
        await expect(platform.deploy(exporting(cart()), { app: 'other' })).rejects.toThrow('`holdfast runner`')
        expect(await hasDeployment({ db: platform.db, app: APP })).toBe(true)
        expect(await hasDeployment({ db: platform.db, app: 'other' })).toBe(false)
        await machine.close()
        expect(await platform.status()).toMatchObject({ state: 'no runner', hosts: [] })
      },
      { apps: [APP] },
    ))

  it('fails if another one starts before it has finished', () =>
    withRunner(async (platform) => {
      const results = await Promise.allSettled([1, 2].map(() => platform.deploy(exporting(cart()))))
      const outcomes = results.map((each) => (each.status === 'fulfilled' ? each.value.release : each.reason.code))
      expect(outcomes.sort()).toEqual([2, 'CONDITION_FAILED'])
    }))

  it('that drops a type makes calls to it say so', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(cart()))
      await platform.deploy(exporting(graph('other', { shards: 1 }, () => {})), { drop: ['cart'] })
      const dropped = (await platform.addCaller()).entity('cart', 'a').withOptions({ timeout: '3s' })
      await expect(dropped.ping!()).rejects.toThrow('the running release of shop does not export it')
    }))

  it('is refused if an open run still needs a version of a child workflow that it lacks', () =>
    withRunner(async (platform) => {
      const release = (version: number) => {
        const vote = fn('vote', { shards: 1, version }, () => version)
        return exporting(
          vote,
          graph('approval', { shards: 1 }, (w) => w.after(w.waitForSignal('go')).child(vote, undefined)),
        )
      }
      await platform.deploy(release(1))
      const app = await platform.addCaller()
      const run = await app.start('approval', undefined, { id: 'a' })
      await expect(platform.deploy(release(2))).rejects.toThrow('vote@1, which the open run approval/a may still start')
      await run.signal('go')
      expect(await run.result()).toBe(1)
      await platform.deploy(release(2))
      await app.start('approval')
      expect(await platform.deploy(release(3), { drop: ['vote@2'] })).toMatchObject({ release: 4 })
    }))

  it('is refused if a child that has yet to start may need a version that it lacks', () =>
    withRunner(async (platform) => {
      const release = (version: number) => {
        const vote = fn('vote', { shards: 1, version }, () => version)
        const panel = graph('panel', { shards: 1 }, (w) => w.child(vote, undefined))
        const approval = graph('approval', { shards: 1 }, (w) => w.after(w.waitForSignal('go')).child(panel, undefined))
        return exporting(vote, panel, approval)
      }
      await platform.deploy(release(1))
      const run = await (await platform.addCaller()).start('approval', undefined, { id: 'a' })
      await expect(platform.deploy(release(2))).rejects.toThrow('vote@1, which the open run approval/a may still start')
      await run.signal('go')
      expect(await run.result()).toBe(1)
      await platform.deploy(release(2))
    }))

  it('is rolled back if its hosts crash', () =>
    withRunner(async (platform) => {
      const model = new Model(platform.cluster)
      await platform.deploy(model.program(), { minHealthyTime: 0 })
      const crashing = withDefect(model.program(), model, DEFECTS['crashes after 1.5 s']!)
      await expect(platform.deploy(crashing)).rejects.toThrow('release 2 of shop crashed, and was rolled back')
    }))

  it('records a raised version even if no host has run it', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(cart()))
      await setStopped(platform.context(), true)
      const { warnings } = await platform.deploy(exporting(cart({ version: 2 })), { raiseVersion: true })
      expect(warnings).toEqual([expect.stringContaining('holdfast app start shop')])
      await platform.deploy(exporting(task('other', () => {})), { drop: ['cart'] })
      await expect(rollback(platform.context(), 1)).rejects.toThrow('cannot read what version 2 has written')
    }))
})

describe('releases', () => {
  it('are rolled back without the environment', () =>
    withRunner(async (platform) => {
      const [context, model] = [platform.context(), new Model(platform.cluster)]
      await updateEnv(context, { OLD: { secret: 'revoked' } })
      await platform.deploy(model.program())
      await expect(rollback(context)).rejects.toThrow('no earlier release')
      await platform.deploy(model.program())
      await updateEnv(context, { OLD: null, NEW: { value: '1' } })
      await rollback(context)
      const counter = (await platform.addCaller()).entity('counter', 'a')
      expect(await counter.describe!()).toEqual({ release: 1, env: { NEW: { value: '1' } } })
      await expect(rollback(context, 7)).rejects.toThrow('has no release 7')
      await expect(updateEnv(context, { 'A=B': null })).rejects.toThrow('A=B')
      await expect(updateEnv(context, { A: { value: 'x'.repeat(70_000) } })).rejects.toThrow('at most 65536')
    }))

  it('are not rolled back below a version that a concurrent deploy has raised', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(cart()))
      await platform.deploy(exporting(cart()))
      const context = platform.context()
      const batch = context.db.batch.bind(context.db)
      const spy = vi.spyOn(context.db, 'batch').mockImplementation(async (operations, options) => {
        // An earlier batch, which writes nothing, only reads the cluster time.
        if (operations.some((each) => 'put' in each)) {
          spy.mockRestore()
          await platform.deploy(exporting(cart({ version: 2 })), { raiseVersion: true })
        }
        return batch(operations, options)
      })
      await expect(rollback(context, 1)).rejects.toThrow(/was not activated: .*cannot read what version 2 has written/)
    }))

  it('that were rolled back are skipped by the next rollback', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(cart()))
      for (const release of [2, 3]) {
        expect(await platform.deploy(exporting(cart()))).toMatchObject({ release })
        expect(await rollback(platform.context())).toMatchObject({ release: 1 })
      }
    }))

  it('provide their tasks to open runs, and cannot be deleted until those have finished', () =>
    withRunner(async (platform) => {
      const [context, model] = [platform.context(), new Model(platform.cluster)]
      await platform.deploy(model.program())
      const run = await (await platform.addCaller()).start('approval')
      await platform.deploy(model.program({ taskVersion: 2, maxHosts: 1 }))
      await expect(deleteRelease(context, 2)).rejects.toThrow('is active')
      await expect(deleteRelease(context, 1)).rejects.toThrow('provides approve@1, which open runs need')
      await run.signal('go')
      expect(await run.result()).toBe(1)
      expect(platform.children().map(({ launch }) => launch.tasks)).toEqual([null, ['approve@1']])
      await deleteRelease(context, 1)
      expect(await listReleases(context)).toMatchObject([{ release: 2 }])
    }))

  it('are kept if they are among the last 20, or the last to have a task', () => {
    const history = Array.from({ length: 25 }, (_, at) => 25 - at)
    const manifest = (release: number) => manifestOf([task(release <= 2 ? 'old' : 'new', () => {})], SETTINGS)
    expect(releasesToKeep(new Map(history.map((each) => [each, manifest(each)])), [])).toEqual([
      ...history.slice(0, 20),
      2,
    ])
  })
})
