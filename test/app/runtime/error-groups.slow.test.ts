import { describe, expect, it } from 'vitest'
import { RejectedError } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import type { TaskFailure } from '../../../src/app/model/workflow/api/types.js'
import { describeFailure } from '../../../src/app/model/workflow/errors/failure.js'
import type { ErrorGroupOptions } from '../../../src/app/runtime/base/ports.js'
import { ErrorRecorder, WRITE_INTERVAL_MS } from '../../../src/app/runtime/host/error-recorder.js'
import { joinIncarnation } from '../../../src/app/runtime/routing/app-incarnation.js'
import { deleteApp } from '../../../src/app/runtime/storage/app-deletion.js'
import { addErrorGroups, ERROR_GROUPS_MAX, readErrorGroups } from '../../../src/app/runtime/storage/error-groups.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { encodeTuple, type TupleElement } from '../../../src/common/base/tuple.js'
import { simulate } from '../../../src/testing/index.js'

const ADD = { kind: 'command', type: 'cart', name: 'add' } as const
const frames = (...places: string[]) => places.map((place) => `    at ${place}`).join('\n')
const FAILURE: TaskFailure = { name: 'TypeError', message: 'no price', stack: frames('add (/shop/cart.ts:12:5)') }

async function openWorld(cluster: ReturnType<typeof simulate>) {
  const { db, clock } = cluster
  const { version: incarnation } = await joinIncarnation(db, 'shop')
  const world = {
    cluster,
    writes: 0,
    /** The next writes fail with these. */
    faults: [] as HoldfastError[],
    groups: () => readErrorGroups(db, 'shop'),
    newHost: (options: Partial<ErrorGroupOptions> = {}) =>
      new ErrorRecorder({
        libraryPaths: ['/holdfast/'],
        maskedTexts: [],
        ...options,
        clock: { monotonicMs: clock.nowMs, setTimer: clock.setTimer },
        nowMs: () => clock.nowMs(),
        async write(groups) {
          world.writes++
          const fault = world.faults.shift()
          if (fault === undefined || fault.mayHaveBeenApplied)
            await addErrorGroups(db, { app: 'shop', incarnation }, groups)
          if (fault !== undefined) throw fault
        },
      }),
    async groupsOf(...failures: TaskFailure[]) {
      const host = world.newHost()
      for (const failure of failures) host.record(ADD, failure)
      await host.close()
      return world.groups()
    },
  }
  return world
}

function inWorld(test: (world: Awaited<ReturnType<typeof openWorld>>) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  return cluster.run(async () => test(await openWorld(cluster)), { timeout: '1h' })
}

describe('a group', () => {
  it('adds up the errors of all hosts and releases, whichever writes first', () =>
    inWorld(async ({ cluster: { clock }, newHost, groups }) => {
      const [old, current] = [newHost({ release: 1 }), newHost({ release: 2 })]
      const firstAt = Math.floor(clock.nowMs())
      old.record(ADD, FAILURE)
      await clock.sleep(500)
      const source = { category: 'entity', type: 'cart', id: 'ann' } as const
      current.record(ADD, { ...FAILURE, message: 'no tax', stack: frames('add (/ci/7/cart.ts:12:9)') }, source)
      current.record(ADD, FAILURE)
      const lastAt = Math.floor(clock.nowMs())
      await current.close()
      await old.close()
      expect(await groups()).toMatchObject([
        {
          ...{ operation: ADD, name: 'TypeError', line: 'cart.ts:12', count: 3 },
          ...{ first: { at: firstAt, release: 1 }, last: { at: lastAt, release: 2 } },
          sample: { message: 'no tax', source },
        },
      ])
    }))

  it.each<[string, Partial<TaskFailure>, string]>([
    ['a frame without a function', { stack: frames('file:///shop/cart.js:3:1') }, 'cart.js:3'],
    [
      'frames of libraries',
      {
        stack: frames(
          'JSON.parse (<anonymous>)',
          'f (node:fs:1:1)',
          'g (/holdfast/a.js:1:1)',
          'h (/shop/node_modules/pg/b.js:1:1)',
          'async pay (/shop/pay.ts:7:2)',
        ),
      },
      'pay.ts:7',
    ],
    ['only the frames of a package', { stack: frames('h (/shop/node_modules/pg/client.js:9:1)') }, 'client.js:9'],
    ['frames only in its cause', { stack: frames('g (/holdfast/a.js:1:1)'), cause: FAILURE }, 'cart.ts:12'],
    ['no frames', { stack: '' }, ''],
  ])('has the source line of an error with %s', (_, fields, line) =>
    inWorld(async ({ groupsOf }) => expect(await groupsOf({ ...FAILURE, ...fields })).toMatchObject([{ line }])),
  )

  it('does not take its line from a message that looks like a stack trace', () =>
    inWorld(async ({ groupsOf }) => {
      const failures = [1, 2].map((line) =>
        describeFailure(new Error(`bad input\n${frames(`f (/forged.ts:${line}:1)`)}`)),
      )
      expect(await groupsOf(...failures)).toMatchObject([{ count: 2, line: expect.stringMatching(/^error-groups/) }])
    }))

  it('has the innermost cause of its error', () =>
    inWorld(async ({ groupsOf }) => {
      const refused = Object.assign(new Error('connect to bank:443'), { code: 'ECONNREFUSED' })
      const error = new Error('no charge', { cause: new TypeError('fetch failed', { cause: refused }) })
      const sample = { message: 'no charge', cause: 'Error [ECONNREFUSED]: connect to bank:443' }
      expect(await groupsOf(describeFailure(error))).toMatchObject([{ sample }])
    }))

  it('is named after a subclass that has not set a name', () =>
    inWorld(async ({ groupsOf }) => {
      class CardError extends Error {}
      expect(await groupsOf(describeFailure(new CardError()))).toMatchObject([{ name: 'CardError' }])
    }))

  it('has no secret of the logs in any of its fields', () =>
    inWorld(async ({ newHost, groups }) => {
      const host = newHost({ maskedTexts: ['hunter2'] })
      const failure = { name: 'hunter2', message: `${'x'.repeat(496)}hunter2`, stack: frames('f (/hunter2.ts:1:1)') }
      host.record(ADD, { ...failure, cause: failure }, { category: 'entity', type: 'cart', id: 'hunter2' })
      await host.close()
      const stored = JSON.stringify(await groups())
      expect(stored).toContain('[secret]')
      expect(stored).not.toContain('hunt')
    }))

  it('expires three days after its last error, without a host', () =>
    inWorld(async ({ cluster, groupsOf, groups }) => {
      await groupsOf(FAILURE)
      await cluster.skip('71h')
      expect(await groups()).toHaveLength(1)
      await cluster.skip('2h')
      expect(await groups()).toEqual([])
    }))

  it('is deleted with its app, and not written again', () =>
    inWorld(async ({ cluster, groupsOf }) => {
      await groupsOf(FAILURE)
      await deleteApp(cluster.db, 'shop')
      expect(await groupsOf(FAILURE)).toEqual([])
    }))

  it('is skipped and then replaced if its row is malformed', () =>
    inWorld(async ({ cluster, groupsOf, groups }) => {
      const [group] = await groupsOf(FAILURE)
      await cluster.db.put(keys.errorGroups('shop', group!.id), { ...group, last: { at: 9e15 } })
      expect(await groups()).toEqual([])
      expect(await groupsOf(FAILURE)).toMatchObject([{ count: 1 }])
    }))

  it.each([
    'call:shop/*',
    'inspect:shop/cart',
    'inspect:shop/*',
    'inspect:blog/*',
    'host:shop',
    'deploy:shop',
    'monitor',
  ])('is as readable with %s as the logs are', (text) => {
    const mayRead = (key: readonly TupleElement[]) =>
      new Permissions([text]).allowsKey('read', storedKey(KEYSPACES.tuple, encodeTuple(key)))
    expect(mayRead(keys.errorGroups('shop', 'a'))).toBe(mayRead([...deployKeys.logs('shop'), 'bytes']))
  })
})

describe('a host', () => {
  it('writes nothing for rejections', () =>
    inWorld(async (world) => {
      class SoldOut extends RejectedError {}
      await world.groupsOf(describeFailure(new RejectedError('NO')), describeFailure(new SoldOut('SOLD_OUT')))
      expect(world.writes).toBe(0)
    }))

  it('writes an error within two seconds, and then nothing more', () =>
    inWorld(async (world) => {
      world.newHost().record(ADD, FAILURE)
      await world.cluster.clock.sleep(2_000)
      expect(await world.groups()).toHaveLength(1)
      await world.cluster.clock.sleep(60_000)
      expect(world.writes).toBe(1)
    }))

  it('stores one group for 100,000 different messages, with one write in ten seconds', () =>
    inWorld(async (world) => {
      const host = world.newHost()
      for (let at = 0; at < 100_000; at++) {
        host.record(ADD, { ...FAILURE, message: `no price for item ${at}` })
        if (at % 1_000 === 999) await world.cluster.clock.sleep(1_000)
      }
      await host.close()
      expect(await world.groups()).toMatchObject([{ count: 100_000 }])
      expect(world.writes).toBeLessThanOrEqual(100_000 / WRITE_INTERVAL_MS + 2)
    }))

  it('and four others keep the groups bounded if 100,000 errors differ in everything', () =>
    inWorld(async ({ cluster: { db, clock }, newHost, groups }) => {
      const hosts = Array.from({ length: 5 }, () => newHost())
      let rowsMax = 0
      for (let at = 0; at < 100_000; at++) {
        hosts[at % 5]!.record(ADD, { name: `E${at}`, message: `m${at}`, stack: frames(`f (/a.ts:${at}:1)`) })
        if (at % 2_000 < 1_999) continue
        await clock.sleep(1_000)
        rowsMax = Math.max(rowsMax, await db.count({ prefix: keys.errorGroups('shop') }))
      }
      await Promise.all(hosts.map((host) => host.close()))
      expect(rowsMax).toBe(ERROR_GROUPS_MAX)
      expect((await groups()).find(({ name }) => name === '_OTHER')?.count).toBeGreaterThan(99_000)
    }))

  it.each(['UNAVAILABLE', 'OUTCOME_UNKNOWN'] as const)('counts an error once if a write has failed with %s', (code) =>
    inWorld(async ({ cluster: { clock }, faults, newHost, groups }) => {
      faults.push(new HoldfastError(code, 'the store is down'))
      newHost().record(ADD, FAILURE)
      await clock.sleep(2 * WRITE_INTERVAL_MS)
      expect(await groups()).toMatchObject([{ count: 1 }])
    }),
  )
})
