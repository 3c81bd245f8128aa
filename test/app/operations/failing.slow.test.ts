import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { problemsText } from '../../../cli/output/problems.js'
import { createHandler } from '../../../src/app/http/handler.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import {
  FAILURE_RULE,
  FailureWindow,
  KINDS_WITH_STORED_FAILURES,
} from '../../../src/app/runtime/base/failure-window.js'
import { type OperationOutcome, OperationStats } from '../../../src/app/runtime/base/operations.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { root } from '../../conventions/project.js'
import { post } from '../http/fixtures.js'
import { SocketWorld } from '../http/socket/fixtures.js'
import { type Fixture, scenario, upTo } from '../runtime/entities/fixtures.js'
import { authenticate, checkout, exposures, modules, Till } from './shop.js'

describe('the rule', () => {
  const ORDER = { kind: 'command', type: 'till', name: 'order' } as const
  const add = (stats: OperationStats, counts: Partial<Record<OperationOutcome, number>>) => {
    for (const [outcome, count] of Object.entries(counts))
      for (const _ of upTo(count)) stats.record(ORDER, outcome as OperationOutcome, 1)
  }

  it.each([
    [{ failed: 4 }, false],
    [{ failed: 5 }, true],
    [{ failed: 5, ok: 95 }, false],
    [{ failed: 5, ok: 94 }, true],
    [{ failed: 5, rejected: 95 }, false],
    [{ failed: 5, refused: 1_000, cancelled: 1_000 }, true],
    [{ rejected: 1_000, refused: 1_000, cancelled: 1_000 }, false],
  ])('judges %o as failing: %s', (counts, isFailing) => {
    const stats = new OperationStats()
    add(stats, counts)
    expect(new FailureWindow(stats).sample(0)).toHaveLength(Number(isFailing))
  })

  it('is not diluted by the successes before its window', () => {
    const stats = new OperationStats()
    const window = new FailureWindow(stats)
    add(stats, { ok: 10_000 })
    for (const second of upTo(600)) window.sample(second * 1_000)
    add(stats, { failed: 5 })
    expect(window.sample(601_000)).toEqual([{ ...ORDER, failed: 5, total: 5 }])
  })

  it('is that of the shipped alert', () => {
    const alerts = readFileSync(join(root, 'deploy/monitoring/alerts.yaml'), 'utf8')
    const [expr] = /alert: HoldfastOperationFailing[\s\S]*?labels:/.exec(alerts)!
    const { windowMs, failuresMin, shareMax } = FAILURE_RULE
    expect(new Set(expr.match(/\[\w+\]/g))).toEqual(new Set([`[${windowMs / 60_000}m]`]))
    expect(expr).toContain(`>= ${failuresMin})`)
    expect(expr).toContain(`> ${shareMax} *`)
    expect(expr).toContain(`kind!~"${KINDS_WITH_STORED_FAILURES.join('|')}"`)
  })
})

describe('an app with a self-managed host', () => {
  async function problemsAfter({ cluster: { db, clock } }: Fixture, ms: number) {
    await clock.sleep(ms)
    return (await readAppHealth({ db, nowMs: clock.nowMs(), mayRead: async () => true }, 'test')).problems
  }

  /** Sends twenty requests for each caller and order, through a server that shares the host's process. */
  async function visit(
    fixture: Fixture,
    visits: readonly (readonly [caller: string, order: unknown, path?: string])[],
  ) {
    const { operations } = fixture.hosts[0] as SimHost
    const world = new SocketWorld(fixture, { authenticate, expose: exposures, deps: { operations } })
    await world.startServer()
    const handler = createHandler(world.server)
    for (const [caller, order, path = '/till/a/order'] of visits) {
      const init = post([order], { authorization: `Bearer ${caller}` })
      for (const _ of upTo(20)) await handler.fetch(new Request(`http://localhost${path}`, init))
    }
    await world.close()
  }

  it('needs attention while authenticate throws, and names it before the route', () =>
    scenario({ modules }, async (fixture) => {
      await visit(fixture, [['authenticate:throw', '']])
      expect(problemsText(await problemsAfter(fixture, 2_000))).toContain(
        'test: 2 failing operations\n' +
          '    in the last 5 minutes, authenticate failed 20 of 20 times, POST /till/:id/order failed 20 of 20 times;',
      )
    }))

  it.each([
    ['till', [expect.stringContaining('minutes, POST /till/:id/order failed 20 of 20 times;')]],
    ['game', []],
  ])('shows a user who may inspect only %s the failing operations of that type', (type, expected) =>
    scenario({ modules }, async (fixture) => {
      const { db, clock } = fixture.cluster
      await visit(fixture, [['authenticate:throw', '']])
      await clock.sleep(2_000)
      const permissions = new Permissions([`inspect:test/${type}`])
      const mayRead = async (key: RowKey) => permissions.allowsKey('read', encodeKey(key))
      const { problems } = await readAppHealth({ db, nowMs: clock.nowMs(), mayRead }, 'test')
      expect(problems.map(({ cause }) => cause)).toEqual(expected)
    }),
  )

  it('needs no attention once the failures have left the window', () =>
    scenario({ modules }, async (fixture) => {
      await visit(fixture, [['ann', 'command:throw']])
      expect(await problemsAfter(fixture, 290_000)).toMatchObject([{ kind: 'failing' }])
      expect(await problemsAfter(fixture, 30_000)).toEqual([])
    }))

  it('needs attention if its runs end as failed', () =>
    scenario({ modules }, async (fixture) => {
      for (const _ of upTo(5)) await fixture.app.start(checkout, 'task:decline')
      const cause = expect.stringContaining('minutes, the runs of checkout failed 5 of 5 times;')
      expect(await problemsAfter(fixture, 3_000)).toMatchObject([{ kind: 'failing', cause }])
    }))

  it('stays green with many rejections', () =>
    scenario({ modules }, async (fixture) => {
      await visit(fixture, [
        ['ann', 'command:reject'],
        ['ann', 7],
        ['ann', '', '/wp-login.php'],
        ['authenticate:reject', ''],
        ['authorize:deny', ''],
      ])
      for (const _ of upTo(10)) await fixture.app.start(checkout, 'task:reject')
      expect(await problemsAfter(fixture, 3_000)).toEqual([])
    }))

  it('has the same heartbeat after many successes as after one', () =>
    scenario({ modules }, async ({ cluster, hosts, app }) => {
      const heartbeatAfter = async (calls: number) => {
        for (const _ of upTo(calls)) await app.entity(Till, 'a').order('')
        await cluster.clock.sleep(3_000)
        return cluster.db.get(keys.heartbeat('test', hosts[0]!.host!))
      }
      const first = await heartbeatAfter(1)
      expect(first).toHaveProperty('shards')
      expect(await heartbeatAfter(50)).toEqual(first)
    }))
})
