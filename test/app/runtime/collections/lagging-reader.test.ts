import { expect, it, vi } from 'vitest'
import { z } from 'zod'
import { collection, entity } from '../../../../src/app/index.js'
import { registryOf } from '../../../../src/app/runtime/host/app.js'
import type { Directory } from '../../../../src/app/runtime/routing/directory.js'
import { scenario } from '../entities/fixtures.js'

const TTL_MS = 1_000
const Leases = collection('leases', { schema: z.object({ name: z.string() }), key: ['name'], ttl: TTL_MS })
const Box = entity(
  'box',
  { shards: 1, initialState: () => ({}), events: {}, collections: [Leases] },
  {
    commands: {
      lease(ctx) {
        ctx.rows(Leases).put({ name: 'ann' })
        return ctx.nowMs + TTL_MS
      },
      now: (ctx) => ctx.nowMs,
    },
  },
)

it("a read misses a row whose deadline a handler has seen, even if the clock of the reader's host lags", () =>
  scenario({ modules: [Box] }, async ({ app, cluster, hosts: [host] }) => {
    const box = app.entity(Box, 'a')
    const deadlineMs = await box.lease()
    await cluster.clock.sleep(TTL_MS - 200)
    // A handler's time is never before that of its call, so it passes the deadline nevertheless.
    const hostTime = vi.spyOn(registryOf(host!) as Directory, 'nowMs').mockReturnValue(deadlineMs - 1)
    await cluster.clock.sleep(300)
    expect(await box.now()).toBeGreaterThanOrEqual(deadlineMs)

    const page = app.index(Box, Leases).scanPage({ prefix: ['a'] })
    await cluster.clock.sleep(200)
    hostTime.mockRestore()
    expect((await page).rows).toEqual([])
  }))
