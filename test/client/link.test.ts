import { describe, expect, it } from 'vitest'
import { type LinkOwner, NodeLink } from '../../src/client/routing/link.js'
import { limits } from '../../src/common/base/limits.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { HashedTimerWheel } from '../../src/common/base/timer-wheel.js'
import type { Connector } from '../../src/common/grpc/connector-port.js'
import { constantRandom, FakeClock } from './fake-clock.js'

/** A link to a node that refuses all connections. */
function refused() {
  const clock = new FakeClock()
  let tries = 0
  const connector: Connector = {
    connect(_, { onClose }) {
      tries++
      onClose(new Error('refused'))
      return { send() {}, cancel() {}, close() {} }
    },
  }
  const owner = { onDown() {} } as unknown as LinkOwner
  const wheel = new HashedTimerWheel(clock)
  const link = new NodeLink(
    'node-1:7400',
    { limits, connector, clock, logger: silentLogger, random: constantRandom, wheel },
    owner,
  )
  return { clock, link, tries: () => tries }
}

/** Time until the link would be used again, in milliseconds. */
function pauseOf({ clock, link }: ReturnType<typeof refused>): number {
  for (let ms = 0; ; ms += 5) if (link.isUsable(clock.nowMs + ms)) return ms
}

describe('a node that refuses connections', () => {
  it('is tried less and less often', () => {
    const node = refused()
    const pauses: number[] = []
    for (let failure = 0; failure < 8; failure++) {
      node.link.connectNow()
      pauses.push(pauseOf(node))
    }
    expect(pauses.toSorted((a, b) => a - b)).toEqual(pauses)
    expect(pauses.at(-1)).toBeGreaterThanOrEqual(125)
  })

  it('is tried sooner when another node names it as a leader, but not every time', () => {
    const node = refused()
    for (let failure = 0; failure < 8; failure++) node.link.connectNow()
    node.link.onLeaderHint()
    expect(pauseOf(node)).toBe(50)
    const before = node.tries()
    for (let word = 0; word < 100; word++) {
      node.link.onLeaderHint()
      node.link.maybeConnect()
    }
    expect(node.tries()).toBe(before)
    node.clock.nowMs += 50
    node.link.maybeConnect()
    expect(node.tries()).toBe(before + 1)
    expect(pauseOf(node)).toBeLessThanOrEqual(50)
  })
})
