import { expect, it } from 'vitest'
import { gatewayLimitsFor } from '../../../../src/app/process/page-limits.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { withSockets } from '../socket/fixtures.js'
import { Page } from './page.js'

const DEFAULT_HOST = gatewayLimitsFor(512)
const OFFICE = '192.0.2.1'

it.each([
  { who: 'signed-in users', callerOf: String, views: ['items', 'value', ['item', 0]] as const },
  { who: 'anonymous visitors', callerOf: () => null, views: ['items', 'value'] as const },
])('a default host serves a thousand $who behind one address, also while their pages move', ({ callerOf, views }) =>
  withSockets({ limits: DEFAULT_HOST, maxStreamDuration: '16s' }, async (world) => {
    const pages: Page[] = []
    for (const n of upTo(1_000)) {
      const page = new Page(world, OFFICE, callerOf(n))
      for (const view of views) page.watch('board', 'a', view as string)
      pages.push(page)
      await world.sleep(10)
    }
    await world.sleep(8_000)
    expect(world.sockets.length).toBeGreaterThan(1_200)
    expect(pages.flatMap(({ errors }) => [...errors])).toEqual([])
    expect(pages.filter(({ served }) => served.size === views.length)).toHaveLength(1_000)
  }),
)
