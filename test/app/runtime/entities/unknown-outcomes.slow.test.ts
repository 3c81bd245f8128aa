import { describe, expect, it, vi } from 'vitest'
import { CpuQuotas } from '../../../../src/app/runtime/owner/cpu-quotas.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, List, scenario, upTo } from './fixtures.js'

/** Each fault delays the calls that are on their way to a host, and returns a function that delivers them. */
const STALLS: Record<string, (host: SimulatedHost) => () => void> = {
  'a stalled connection': (host) => host.partition('callers'),
  'a paused host': (host) => {
    host.pause()
    return () => host.resume()
  },
}

describe.each(Object.entries(STALLS))('a call that has timed out in %s', (_, stall) => {
  it.each(['call', 'query'] as const)('does not run after a later %s', (later) =>
    scenario({ hosts: 2 }, async ({ app, cluster, hosts }) => {
      const lists = upTo(12).map((id) => app.entity(List, String(id)))
      const items = () => Promise.all(lists.map((list) => list.query('items')))
      await cluster.clock.sleep(3_000)
      const deliver = stall(hosts[0]!)
      const errors = await Promise.all(lists.map((list) => errorOf(list.withOptions({ timeout: 500 }).add('old'))))
      expect(errors.join()).toContain('OUTCOME_UNKNOWN')
      if (later === 'call') await Promise.all(lists.map((list) => list.add('new')))
      const seen = await items()
      deliver()
      await cluster.clock.sleep(9_000)
      expect(await items()).toEqual(seen)
      expect(seen.some((each) => each.indexOf('old') > 0)).toBe(false)
    }),
  )

  it('can be repeated with its idempotency key', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      await list.clear()
      const once = list.withOptions({ idempotencyKey: app.idempotencyKey() })
      const deliver = stall(hosts[0]!)
      expect(await errorOf(once.withOptions({ timeout: 500 }).add('x'))).toMatch(/^OUTCOME_UNKNOWN/)
      await cluster.clock.sleep(2_000)
      deliver()
      expect(await once.add('x')).toBe(1)
    }))

  it('does not delay the closing of its app', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const list = app.entity(List, 'a')
      await list.clear()
      stall(hosts[0]!)
      await errorOf(list.withOptions({ timeout: 500 }).add('x'))
      const closed = app.close().then(() => 'closed')
      expect(await Promise.race([closed, cluster.clock.sleep(1_000)])).toBe('closed')
    }))
})

it('a call that times out while its retry is being throttled does not run after a later call', () =>
  scenario({ hosts: 2 }, async ({ app, cluster, hosts }) => {
    const lists = upTo(12).map((id) => app.entity(List, String(id)))
    await cluster.clock.sleep(3_000)
    hosts[0]!.pause()
    const asVisitor = { visitor: ['office', 100, 400], timeout: 3_000 }
    const calls = lists.map((list) => errorOf(list.withOptions(asVisitor).add('old')))
    await cluster.clock.sleep(100)
    // The other host throttles the retries, and cannot reply until it reaches the store again.
    let reconnect: (() => void) | undefined
    const quota = vi.spyOn(CpuQuotas.prototype, 'maybeRefuse').mockImplementation(() => {
      reconnect ??= hosts[1]!.partition('nodes')
      return { failed: 'OVERLOADED', message: 'no CPU time is left', isThrottled: true }
    })
    await Promise.all(calls)
    quota.mockRestore()
    reconnect!()
    await Promise.all(lists.map((list) => list.add('new')))
    hosts[0]!.resume()
    await cluster.clock.sleep(9_000)
    const items = await Promise.all(lists.map((list) => list.query('items')))
    expect(items).not.toContainEqual(['new', 'old'])
  }))
