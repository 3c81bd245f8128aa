import type { ClientCore } from '../../../client/core.js'
import { assertNever } from '../../../common/base/assert.js'
import { voterNodes } from '../../../common/base/descriptor.js'
import { DEAD_AFTER_MS } from '../../../common/base/placement.js'
import { votersAfterMove } from '../../../store/placement/projection.js'
import { descriptorsOf } from '../health.js'
import type { FaultAction } from '../plans/fault-plan.js'
import type { EndFault, FaultContext } from './context.js'

const RETRY_MS = 500
const EXPECTED_ERRORS: readonly string[] = [
  'FAILED_PRECONDITION',
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'OVERLOADED',
  'OUTCOME_UNKNOWN',
]

/**
 * Acts as an operator who adds, drains and decommissions nodes, and as a faulty allocator that sends arbitrary
 * placement operations.
 */
export class PlacementFaults {
  readonly #context: FaultContext
  readonly #client: ClientCore

  constructor(context: FaultContext, client: ClientCore) {
    this.#context = context
    this.#client = client
  }

  inject({ action, target }: FaultAction & { kind: 'placement' }): EndFault {
    const { cluster, plan, resolve } = this.#context
    const id = resolve([target])[0]!
    const active = { node: { id, membership: 'active' } } as const
    const { nodes, replicas = nodes } = plan
    switch (action) {
      case 'join': {
        const before = cluster.nodes.length
        return this.#repeat(() => cluster.nodes.length === before && cluster.join())
      }
      case 'random operations':
        return this.#repeat(() => this.#sendRandomOperations())
      case 'drain':
        return this.#configure({ node: { id, membership: 'draining' } }, active)
      case 'decommission':
        return this.#configure({ node: { id, membership: 'decommissioning' } })
      case 'decommission cancelled':
        return this.#configure({ node: { id, membership: 'decommissioning' } }, active)
      case 'more replicas':
        return this.#configure({ replicas: replicas + 1 }, { replicas })
      case 'short dead timeout':
        return this.#configure({ deadAfterMs: DEAD_AFTER_MS.min })
      case 'prefer leaders': {
        const entries = [id, (id % nodes) + 1].map((node) => `host=node${node}`)
        return this.#configure({ leaderPreference: { entries } })
      }
      default:
        return assertNever(action)
    }
  }

  /** Requests the settings `change` now, and `undo`, if given, when the fault ends. */
  #configure(...[change, undo]: Parameters<ClientCore['configure']>[0][]): EndFault {
    const { cluster } = this.#context
    const configure = (changes: typeof change) => {
      if (changes === undefined) return
      this.#client.configure(changes).catch((error) => {
        if (!EXPECTED_ERRORS.includes(error.code)) cluster.report(`a settings change failed unexpectedly: ${error}`)
      })
    }
    configure(change)
    return () => configure(undo)
  }

  #repeat(action: () => void): EndFault {
    let isOver = false
    const again = () => {
      if (isOver) return
      action()
      this.#context.cluster.scheduler.schedule(RETRY_MS, again)
    }
    again()
    return () => {
      isOver = true
    }
  }

  /** Sends random placement operations for some ranges. Any node may be the target, even one that is down. */
  #sendRandomOperations(): void {
    const { cluster, random } = this.#context
    for (const descriptor of descriptorsOf(cluster.nodes).values()) {
      if (!random.chance(0.3)) continue
      const { range, epoch, generation } = descriptor
      const now = voterNodes(descriptor)
      const to = random.pick(cluster.nodes).id
      const voters = now.includes(to) ? now : votersAfterMove(now, { from: random.pick(now), to })
      const kind = now.includes(to) && random.chance(0.3) ? 'transfer' : 'move'
      const rule = random.pick(['decommissioning', 'decommissioning', 'bytes', 'dead'] as const)
      const sender = random.pick(cluster.nodes)
      for (const node of now)
        sender.send(node, { type: 'placementOperation', range, epoch, generation, kind, to, voters, rule })
    }
  }
}
