import type { HoldfastError } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import type { Nemesis, NemesisContext } from './types.js'

const SPLIT_TIMEOUT_MS = 2_000
const TRANSFER_TIMEOUT_MS = 2_000
const TRANSFER_EVERY_MS = 200
/** How often the first transfer is attempted, since concurrent faults may make it fail. */
const FIRST_TRANSFER_ATTEMPTS = 5

/** There is nothing to heal, as ranges stay split. */
const split: Nemesis = {
  name: 'split',
  about: 'a range is split under load',
  family: 'ranges',
  whyUnsupported: async () => null,
  inject: async ({ db, onCallError, splitKey }) => {
    const key = splitKey()
    try {
      const { range } = await db.cluster.split(key, { timeout: SPLIT_TIMEOUT_MS })
      return { description: `split at ${key}: range ${range}`, heal: async () => {} }
    } catch (error) {
      onCallError(error)
      if (!(error as HoldfastError).mayHaveBeenApplied) return null
      return { description: `split at ${key}, outcome unknown`, heal: async () => {} }
    }
  },
}

/** Keeps transferring leaderships until it is healed. The fault's description names only the first transfer. */
const transfer: Nemesis = {
  name: 'transfer',
  about: 'the leaderships of random ranges are transferred to random other voters, one after another',
  family: 'ranges',
  whyUnsupported: async () => null,
  inject: async (context) => {
    let first = await transferRandomLeadership(context)
    for (let attempts = 1; first === null && attempts < FIRST_TRANSFER_ATTEMPTS; attempts++) {
      await pause()
      first = await transferRandomLeadership(context)
    }
    if (first === null) return null
    let isHealed = false
    const running = (async () => {
      while (!isHealed) {
        await pause()
        if (!isHealed) await transferRandomLeadership(context)
      }
    })()
    // `heal` rethrows the error. Until then it must not count as an unhandled rejection.
    running.catch(() => {})
    return {
      description: `leadership transfers, starting with ${first}`,
      heal: async () => {
        isHealed = true
        await running
      },
    }
  },
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, TRANSFER_EVERY_MS))
}

/**
 * Transfers a random leadership and describes the transfer. Returns null if there is no candidate or the call fails.
 */
async function transferRandomLeadership({ db, onCallError, random }: NemesisContext): Promise<string | null> {
  try {
    const { nodes, ranges } = await db.cluster.status({ timeout: TRANSFER_TIMEOUT_MS })
    const isUp = new Set(nodes.filter(({ up }) => up).map(({ id }) => id))
    const candidates = ranges.flatMap(({ id, leader, members }) =>
      leader === null
        ? []
        : members
            .filter(({ node, role }) => role === 'voter' && node !== leader && isUp.has(node))
            .map(({ node: to }) => ({ range: id, leader, to })),
    )
    if (candidates.length === 0) return null
    const { leader, range, to } = pick(random, candidates)
    await db.cluster.transferLeader({ range, to }, { timeout: TRANSFER_TIMEOUT_MS })
    return `range ${range} from node ${leader} to node ${to}`
  } catch (error) {
    onCallError(error)
    return null
  }
}

/** Range operations that an operator or the allocator would perform. */
export const rangeNemeses: readonly Nemesis[] = [split, transfer]
