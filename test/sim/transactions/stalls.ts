import type { Fault, FaultAction, FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from './world.js'

// Most locks last only milliseconds, so random faults rarely hit one. During a stall, all clients pause as soon as a
// transaction has prepared, a fault strikes, and the clients resume just in time to commit.

const STALLS_AT_MS = [3_000, 7_000, 11_000, 15_000]
/** By this time after the start of a stall, some transaction has usually prepared. */
const FAULT_AFTER_MS = 300
/** A little less than the age at which nodes abort a transaction. */
const PAUSE_MS = 900
const MOVES_CHANCE = 0.4
/** One round of random placement operations rarely moves the range with the lock. */
const MOVE_ROUNDS = 10

/** Returns a fault for each stall. Lost state and moves both lead to Raft snapshots. */
export function faultsForStalls({ nodes, replicas = nodes }: FaultPlan, random: SeededRandom): Fault[] {
  const isMoving = random.chance(MOVES_CHANCE)
  const faults = STALLS_AT_MS.flatMap((stallMs) => {
    const target = 1 + random.below(nodes)
    const moves = new Array<FaultAction>(MOVE_ROUNDS).fill({ kind: 'placement', action: 'random operations', target })
    const other = random.pick<FaultAction>([
      { kind: 'crash', targets: [target] },
      { kind: 'transfer', target },
      { kind: 'disk fault', mode: 'state lost', target },
    ])
    const actions = isMoving && random.chance(0.7) ? moves : [other]
    return actions.map((action) => ({ ...action, atMs: stallMs + FAULT_AFTER_MS, forMs: 10 }))
  })
  const join: Fault = { kind: 'placement', action: 'join', target: 1, atMs: 0, forMs: 2_000 }
  return isMoving && nodes === replicas ? [join, ...faults] : faults
}

/** Call this when the fault plan begins. */
export async function runStalls(world: World): Promise<void> {
  await Promise.all(STALLS_AT_MS.map((atMs) => world.sleep(atMs).then(() => stall(world, PAUSE_MS))))
}

/** Waits for the next prepare, and then pauses all clients for `ms`. Resolves when the pause begins. */
export async function stall(world: World, ms: number): Promise<void> {
  const locks = () =>
    world.cluster.nodes
      .flatMap(({ store }) => [...(store?.replicas ?? [])])
      .flatMap(({ isLeader, machine }) => (isLeader ? [...machine.transactions.locks.values()] : []))
  const known = new Set(locks())
  while (!world.isStopped && locks().every((lock) => known.has(lock))) await world.sleep(1)
  for (const caller of world.callers) void caller.pause(ms)
}
