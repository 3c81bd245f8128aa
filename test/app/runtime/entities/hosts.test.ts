import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { checkApp, entity } from '../../../../src/app/index.js'
import type { StoredCommit } from '../../../../src/app/model/entity/log/commit.js'
import { type EntityKey, keys, shardNumber } from '../../../../src/app/model/entity/rows.js'
import type { AppPorts } from '../../../../src/app/runtime/base/ports.js'
import { Directory, readAppRegistry } from '../../../../src/app/runtime/routing/directory.js'
import { Router } from '../../../../src/app/runtime/routing/router.js'
import { HoldfastError } from '../../../../src/common/base/errors.js'
import type { Version } from '../../../../src/common/base/ids.js'
import { versionMs } from '../../../../src/common/base/version.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { expensive } from '../../../support/cases.js'
import { errorOf, List, listEntity, scenario, take, upTo } from './fixtures.js'

const ids = upTo(24).map(String)
const modules = [listEntity({ shards: 16 })]

describe('calls run exactly once and in order', () => {
  expensive(it).each([
    ['stops', 100, (host: SimulatedHost) => void host.close()],
    ['is killed', 500, (host: SimulatedHost) => host.crash()],
    ['is paused', 1_500, (host: SimulatedHost) => host.pause()],
    ['is cut off', 1_500, (host: SimulatedHost) => void host.partition()],
    ['is cut off from the nodes only', 4_500, (host: SimulatedHost) => void host.partition('nodes')],
  ])('if their host %s, and are delayed by less than %i ms', (_, limitMs, fault) =>
    scenario({ hosts: 3, modules }, async ({ app, cluster, hosts }) => {
      await Promise.all(ids.map((id) => app.entity(List, id).clear()))
      const calls = ids.map((id) => Promise.all(upTo(5).map((n) => app.entity(List, id).add(n))))
      await cluster.clock.sleep(1)
      const beganMs = cluster.clock.nowMs()
      fault(hosts[0]!)
      expect(await Promise.all(calls)).toEqual(ids.map(() => upTo(5)))
      expect(await Promise.all(ids.map((id) => app.entity(List, id).add(6)))).toEqual(ids.map(() => 6))
      expect(cluster.clock.nowMs() - beganMs).toBeLessThan(limitMs)
    }),
  )
})

describe('shards move one at a time, and keep serving requests', () => {
  it.each(['joins', 'leaves'])('if a host %s', (change) =>
    scenario({ hosts: change === 'joins' ? 1 : 2, modules }, async ({ app, cluster, hosts }) => {
      const many = upTo(320).map(String)
      const queryAll = () => Promise.all(many.map((id) => app.entity(List, id).query('items')))
      const shardRecords = () =>
        Promise.all(
          upTo(16).map((n) => cluster.db.getEntry(keys.shardRecord({ app: 'test', type: 'list', number: n - 1 }))),
        )
      await cluster.clock.sleep(100)
      await queryAll()
      const beganMs = cluster.clock.nowMs()
      const changed = change === 'joins' ? cluster.host({ name: 'test', modules }) : hosts[0]!.close()
      for (const _ of upTo(20)) {
        await cluster.clock.sleep(100)
        const queriedMs = cluster.clock.nowMs()
        await queryAll()
        expect(cluster.clock.nowMs() - queriedMs).toBeLessThan(100)
      }
      await changed
      const claimsMs = (await shardRecords())
        .map((record) => versionMs(record!.version as Version))
        .filter((ms) => ms > beganMs)
      expect(Math.max(...claimsMs) - Math.min(...claimsMs)).toBeGreaterThan(400)
    }),
  )
})

describe('without any call', () => {
  it('a joining host gets shards, and another host fires their timers when it dies', () =>
    scenario({ modules }, async ({ app, cluster }) => {
      await Promise.all(ids.map((id) => app.entity(List, id).ring('bell', 5_000)))
      const joined = await cluster.host({ name: 'test', modules })
      await cluster.clock.sleep(2_500)
      expect((await readAppRegistry(cluster.db, 'test')).hosts.get(joined.host!)!.shards).toBeGreaterThan(0)
      joined.crash()
      await cluster.clock.sleep(2_600)
      expect((await checkApp(cluster.db, 'test')).commits).toBe(2 * ids.length)
    }))

  it('timers fire on time even if no other host ever saw the host that set them', () =>
    scenario({ modules }, async ({ cluster }) => {
      const shortLived = await cluster.host({ name: 'test', modules })
      shortLived.partition('hosts')
      shortLived.pause()
      await cluster.clock.sleep(6_100)
      shortLived.resume()
      await Promise.all(ids.map((id) => shortLived.entity(List, id).ring('bell', 2_000)))
      await shortLived.close()
      await cluster.clock.sleep(3_000)
      expect((await checkApp(cluster.db, 'test')).commits).toBe(2 * ids.length)
    }))

  it('an idle entity is evicted, and is loaded again for a distant timer', () =>
    scenario({ limits: { timerIndexPeriodMs: 2_000, idleMs: 1_000 } }, async ({ app, cluster, hosts }) => {
      await app.entity(List, 'a').ring('bell', 15_000)
      await cluster.clock.sleep(8_000)
      expect((await readAppRegistry(cluster.db, 'test')).hosts.get(hosts[0]!.host!)!.activations).toBe(0)
      await cluster.clock.sleep(7_100)
      const states: unknown[] = []
      await checkApp(cluster.db, 'test', { modules: [List], onEntity: ({ state }) => states.push(state) })
      expect(states).toEqual([{ items: [expect.any(Number)] }])
    }))

  it('messages arrive in order after a crash, and a rejected one without a handler is dead-lettered', () =>
    scenario({ limits: { requestCallsMax: 3 } }, async ({ app, cluster, hosts }) => {
      const sender = app.entity(List, 'a')
      await Promise.all([sender.tell('b', 'add', upTo(20)), sender.tell('b', 'reject', [0])])
      await hosts[0]!.restart()
      await cluster.clock.sleep(2_000)
      const { warnings } = await checkApp(cluster.db, 'test')
      expect(warnings).toEqual(['list/a: the message reject to list/b of commit 2 was dead-lettered: NO'])
      expect(await app.entity(List, 'b').query('items')).toEqual(upTo(20))
    }))
})

describe('a query', () => {
  it('is not served from the memory of a host that has unknowingly lost the shard', () =>
    scenario({ hosts: 2, modules }, async ({ cluster, hosts }) => {
      const queryAll = () => Promise.all(ids.map((id) => hosts[0]!.entity(List, id).query('items')))
      hosts[0]!.partition('hosts')
      await cluster.clock.sleep(1_500)
      for (const n of upTo(3)) {
        await queryAll()
        await Promise.all(ids.map((id) => hosts[1]!.entity(List, id).add(n)))
        expect(await queryAll()).toEqual(ids.map(() => upTo(n)))
      }
    }))

  it('with stale consistency works while the store is down', () =>
    scenario({}, async ({ app, cluster }) => {
      const list = app.entity(List, 'a').withOptions({ timeout: 1_000 })
      await list.add(1)
      cluster.crash(1)
      expect(await list.withOptions({ consistency: 'stale' }).query('items')).toEqual([1])
      expect(await errorOf(list.query('items'))).toMatch(/^DEADLINE_EXCEEDED/)
    }))
})

describe('history', () => {
  it('deduplicates an idempotency key across processes, but not across callers', () =>
    scenario({}, async ({ app, hosts }) => {
      const once = { idempotencyKey: app.idempotencyKey() }
      const list = app.entity(List, 'a').withOptions(once)
      expect(await Promise.all([list.add(1), list.add(1)])).toEqual([1, 1])
      await hosts[0]!.restart()
      expect(await hosts[0]!.entity(List, 'a').withOptions(once).add(1)).toBe(1)
      expect(await list.as('bob').add(2)).toBe(2)
    }))

  it('is searched to a limited depth for an idempotency key', () =>
    scenario({ limits: { keySearchCommitsMax: 10 } }, async ({ app, cluster }) => {
      const list = app.entity(List, 'a')
      const [first, second] = [app.idempotencyKey(), app.idempotencyKey()]
      await Promise.all(upTo(10).map((n) => list.add(n)))
      await cluster.clock.sleep(5_000)
      expect(await list.withOptions({ idempotencyKey: first }).add(11)).toBe(11)
      expect(await errorOf(list.withOptions({ idempotencyKey: second }).add(12))).toMatch(/^OUTCOME_UNKNOWN/)
    }))

  it('provides every revision until it is trimmed, and then fails instead of skipping or repeating', () =>
    scenario(
      { modules: [listEntity({ retention: '5s' })], limits: { snapshotAfterBytes: 300, timerIndexPeriodMs: 1_000 } },
      async ({ app, cluster }) => {
        const list = app.entity(List, 'a')
        const first = list.withOptions({ idempotencyKey: app.idempotencyKey() })
        await Promise.all(upTo(40).map((n) => (n === 1 ? first : list).add(n)))
        for (const revision of [0, ...upTo(40)])
          expect(await list.stateAt(revision)).toEqual({ revision, state: { items: upTo(revision) } })
        await cluster.clock.sleep(8_000)
        for (const n of upTo(10)) await list.add(40 + n)
        await cluster.clock.sleep(100)
        expect(await list.stateAt(40)).toEqual({ revision: 40, state: { items: upTo(40) } })
        expect(await errorOf(list.stateAt(3))).toMatch(/^COMPACTED: commit 3 of list\/a/)
        expect(await errorOf(take(1, list.watchEvents({ from: 0 })))).toMatch(/^COMPACTED: commit 1 /)
        expect(await errorOf(first.add(1))).toMatch(/^OUTCOME_UNKNOWN: the call is older than the history/)
      },
    ))
})

describe('watchers', () => {
  type ListHandle = { add(n: number): Promise<unknown>; query(view: 'items'): Promise<unknown> }

  it('get values and events, even after their host has died', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      const values = take(5, list.watch('items'))
      const events = take(4, list.watchEvents())
      for (const n of upTo(4)) {
        if (n === 3) await hosts[0]!.restart()
        await cluster.clock.sleep(1_500)
        await list.add(n)
      }
      expect(await values).toEqual([0, ...upTo(4)].map((n) => ({ revision: n, value: upTo(n) })))
      expect(await events).toEqual(upTo(4).map((n) => ({ revision: n, events: [['added', n]] })))
    }))

  it.each<[string, (list: ListHandle, other: ListHandle) => Promise<unknown>]>([
    ['a call', (list) => list.add(2)],
    ["a query, and then another client's call", (list, other) => list.query('items').then(() => other.add(2))],
  ])('of events begin at their call, before %s, even if their first request is slow', (_, change) =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      await list.add(1)
      const { send } = Router.prototype
      const spy = vi.spyOn(Router.prototype, 'send').mockImplementation(function (this: Router, request, respond) {
        if (request.op !== 'events' || request.after !== null) return send.call(this, request, respond)
        void cluster.clock.sleep(500).then(() => send.call(this, request, respond))
        return true
      })
      onTestFinished(() => spy.mockRestore())
      const events = list.watchEvents()
      await change(list, hosts[0]!.entity(List, 'a'))
      await cluster.clock.sleep(1_000)
      const [[first]] = await Promise.all([take(1, events), cluster.clock.sleep(1_000).then(() => list.add(3))])
      expect(first).toMatchObject({ events: [['added', 2]] })
    }),
  )

  it('of one entity have a bounded number of different views', () =>
    scenario({ limits: { entityFeedsMax: 2 } }, async ({ app }) => {
      const list = app.entity('list', 'a').withOptions({ timeout: 500 })
      const first = (viewer: string) => take(1, list.as(viewer).watch(['items', viewer]))
      await Promise.all(['ann', 'bob', 'ann'].map(first))
      expect(await errorOf(first('eve'))).toMatch(/^OVERLOADED: list\/a is watched with too many/)
    }))

  it('take the view first, and say so to code that passes it as an option', () =>
    scenario({}, async ({ app }) => {
      const list = app.entity(List, 'a')
      for (const options of [{ view: ['items'] }, { mode: 'events' }])
        expect(await errorOf(take(1, list.watch(options as never)))).toMatch(/expected its name.*call watchEvents/)
    }))

  it('end when their signal aborts or their app closes', () =>
    scenario({}, async ({ app, cluster }) => {
      const list = app.entity(List, 'a')
      const abort = new AbortController()
      const [aborted, closed] = [abort.signal, undefined].map((signal) => take(9, list.watch('items', { signal })))
      await cluster.clock.sleep(100)
      abort.abort()
      expect(await aborted).toHaveLength(1)
      await app.close()
      expect(await closed).toHaveLength(1)
    }))
})

describe('in a rolling deploy', () => {
  const Counted = entity(
    'list',
    {
      shards: 16,
      version: 2,
      migrations: { 1: (old: { items: unknown[] }) => ({ count: old.items.length }) },
      initialState: () => ({ count: 0 }),
      events: { added: (s) => void s.count++ },
    },
    {
      commands: {
        add(ctx) {
          ctx.emit('added')
          return ctx.state.count
        },
      },
    },
  )

  it('states are migrated, and an older host does not claim upgraded shards', () =>
    scenario({ modules }, async ({ app, cluster, hosts }) => {
      const addAll = async (n: number) => {
        expect(await Promise.all(ids.map((id) => app.entity(List, id).add(n)))).toEqual(ids.map(() => n))
      }
      await addAll(1)
      await addAll(2)
      const newer = await cluster.host({ name: 'test', modules: [Counted] })
      await addAll(3)
      await hosts[0]!.close()
      await addAll(4)
      await hosts[0]!.restart()
      await cluster.clock.sleep(2_000)
      await addAll(5)
      await newer.close()
      expect(await errorOf(app.entity(List, '1').query('items'))).toMatch(/runs list with version 2 or higher/)
      await hosts[0]!.restart({ modules: [Counted] })
      await addAll(6)
    }))
})

describe('check', () => {
  const key: EntityKey = { shard: { app: 'test', type: 'list', number: shardNumber('a', 4) }, id: 'a' }

  it.each<[string, (commit: StoredCommit, before: StoredCommit) => StoredCommit | null]>([
    ['commit 4 follows commit 2', () => null],
    ['repeats the call of commit 2', (commit, { call }) => ({ ...commit, call: call! })],
    ['has an earlier time', (commit) => ({ ...commit, timeMs: 1 })],
    ['fires the timer bell, which was not due', ({ call: _call, ...commit }) => ({ ...commit, fired: 'bell' })],
    ['pending timers or messages differ', (commit) => ({ ...commit, timers: [['bell', 1]] })],
    ['differs from the replayed state at /items/2', (commit, { deltas }) => ({ ...commit, deltas: deltas! })],
    ['written without updating the shard record', (commit) => commit],
  ])('finds: %s', (problem, change) =>
    scenario({ limits: { snapshotAfterBytes: 500 } }, async ({ app, cluster: { db } }) => {
      await Promise.all(upTo(10).map((n) => app.entity(List, 'a').add(n)))
      const [before, commit] = await db.getMany<StoredCommit>([keys.commit(key, 2), keys.commit(key, 3)])
      const changed = change(commit!, before!)
      await (changed === null ? db.delete(keys.commit(key, 3)) : db.put(keys.commit(key, 3), changed))
      expect((await checkApp(db, 'test', { modules: [List] })).problems).toContainEqual(
        expect.stringContaining(problem),
      )
      await db.put(keys.commit(key, 3), commit)
      await app.entity(List, 'a').add(11)
    }),
  )
})

it('a stopping host deletes its row even if the store is full', () =>
  scenario({ modules }, async ({ cluster: { db }, hosts }) => {
    const name = hosts[0]!.host!
    hosts[0]!.pause()
    const full = {
      batch: () => Promise.reject(new HoldfastError('DISK_FULL', 'the disk is full')),
      delete: db.delete.bind(db),
    }
    expect(await db.get(keys.hosts('test', name))).toBeDefined()
    await new Directory({ db: full } as unknown as AppPorts, 'test', () => {}).withdraw(name, 1_000)
    expect(await db.get(keys.hosts('test', name))).toBeUndefined()
    hosts[0]!.resume()
  }))
