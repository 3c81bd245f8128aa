import { noFaults } from '../network/types.js'
import { pick } from '../runner/random.js'
import type { Nemesis } from './types.js'

/** Packet loss. TCP retransmits with exponential backoff, so nodes see irregular delays. */
export const loss: Nemesis = {
  name: 'loss',
  about: '5, 15 or 30 % of all packets are dropped',
  family: 'network',
  requiredNetwork: 'packets',
  whyUnsupported: async ({ whyNoPacketLoss }) => whyNoPacketLoss,
  inject: async ({ network, random }) => {
    const lossPercent = pick(random, [5, 15, 30])
    await network.setFaults({ ...noFaults, lossPercent })
    return { description: `${lossPercent} % of packets lost`, heal: () => network.setFaults(noFaults) }
  },
}

/** Latency with jitter, which reorders messages across connections. Only the simulator reorders within a connection. */
export const delay: Nemesis = {
  name: 'delay',
  about:
    'all data is delayed by 20, 80 or 250 ms, plus up to the same time at random; messages on different connections overtake each other',
  family: 'network',
  requiredNetwork: 'proxies',
  whyUnsupported: async ({ whyNoDelay }) => whyNoDelay,
  inject: async ({ network, random }) => {
    const delayMs = pick(random, [20, 80, 250])
    await network.setFaults({ ...noFaults, delayMs, jitterMs: delayMs })
    return {
      description: `all traffic delayed by ${delayMs} to ${2 * delayMs} ms`,
      heal: () => network.setFaults(noFaults),
    }
  },
}
