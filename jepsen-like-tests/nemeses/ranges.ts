import type { HoldfastError } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import type { Nemesis, NemesisContext } from './types.js'

const SPLIT_MS = 2_000
const TRANSFER_MS = 2_000
const TRANSFER_EVERY_MS = 200
/** Attempts for the first operation, as other faults may make it fail. */
const FIRST_TRIES = 5

/** There is nothing to heal, as ranges stay split. */
const split: Nemesis = {
  name: 'split',
  about: 'a range is split while it is written',
  family: 'ranges',
  whyNot: async () => null,
  strike: async ({ db, failed, splitKey }) => {
    const key = splitKey()
    try {
      const { range } = await db.cluster.split(key, { timeout: SPLIT_MS })
      return { what: `split at ${key}: range ${range}`, heal: async () => {} }
    } catch (error) {
      failed(error)
      if (!(error as HoldfastError).mayHaveBeenApplied) return null
      return { what: `split at ${key}, outcome unknown`, heal: async () => {} }
    }
  },
}

/** Repeats transfers until it is healed; `what` describes the first one. */
const transfer: Nemesis = {
  name: 'transfer',
  about: 'the leaderships of random ranges are transferred to random other voters, one after another',
  family: 'ranges',
  whyNot: async () => null,
  strike: async (context) => {
    let first = await transferLead(context)
    for (let tries = 1; first === null && tries < FIRST_TRIES; tries++) {
      await pause()
      first = await transferLead(context)
    }
    if (first === null) return null
    let isHealed = false
    const going = (async () => {
      while (!isHealed) {
        await pause()
        if (!isHealed) await transferLead(context)
      }
    })()
    // Handled in `heal`; an earlier failure must not count as unhandled.
    going.catch(() => {})
    return {
      what: `leaderships transferred, first that of ${first}`,
      heal: async () => {
        isHealed = true
        await going
      },
    }
  },
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, TRANSFER_EVERY_MS))
}

/** Describes the transfer; null: no possible target is known, or it was refused. */
async function transferLead({ db, failed, random }: NemesisContext): Promise<string | null> {
  try {
    const { nodes, ranges } = await db.cluster.status({ timeout: TRANSFER_MS })
    const isUp = new Set(nodes.filter(({ up }) => up).map(({ id }) => id))
    const possible = ranges.flatMap(({ id, leader, members }) =>
      leader === null
        ? []
        : members
            .filter(({ node, role }) => role === 'voter' && node !== leader && isUp.has(node))
            .map(({ node: to }) => ({ range: id, leader, to })),
    )
    if (possible.length === 0) return null
    const { leader, range, to } = pick(random, possible)
    await db.cluster.transferLeader({ range, to }, { timeout: TRANSFER_MS })
    return `range ${range} from node ${leader} to node ${to}`
  } catch (error) {
    failed(error)
    return null
  }
}

/** Operations on ranges like those of an operator or a balancer. */
export const rangeNemeses: readonly Nemesis[] = [split, transfer]
