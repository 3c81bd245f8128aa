import { assertNever } from '../../../common/base/assert.js'
import { voterNodes } from '../../../common/base/descriptor.js'
import { DEAD_AFTER_MS } from '../../../common/base/placement.js'
import type { ClientCore } from '../../../client/core.js'
import { swapped } from '../../../store/placement/layout.js'
import type { FaultAction } from '../plans/fault-plan.js'
import { descriptorsOf } from '../wholeness.js'
import type { FaultTools, Undo } from './tools.js'

const AGAIN_MS = 500
const EXPECTED: readonly string[] = ['PERMISSION_DENIED', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'OUTCOME_UNKNOWN']

/**
 * Acts as an operator who adds, drains and decommissions nodes, and as a faulty allocator that sends arbitrary
 * placement operations.
 */
export class PlacementFaults {
  readonly #tools: FaultTools
  readonly #client: ClientCore

  constructor(tools: FaultTools, client: ClientCore) {
    this.#tools = tools
    this.#client = client
  }

  do({ act, target }: FaultAction & { kind: 'placement' }): Undo {
    const { cluster, plan, resolve } = this.#tools
    const id = resolve([target])[0]!
    const active = { node: { id, intent: 'active' } } as const
    const { nodes, replicas = nodes } = plan
    switch (act) {
      case 'join': {
        const before = cluster.nodes.length
        return this.#repeat(() => cluster.nodes.length === before && cluster.join())
      }
      case 'orders':
        return this.#repeat(() => this.#order())
      case 'drain':
        return this.#configure({ node: { id, intent: 'draining' } }, active)
      case 'decommission':
        return this.#configure({ node: { id, intent: 'decommissioning' } })
      case 'decommission cancelled':
        return this.#configure({ node: { id, intent: 'decommissioning' } }, active)
      case 'more copies':
        return this.#configure({ replicas: replicas + 1 }, { replicas })
      case 'early death':
        return this.#configure({ deadAfterMs: DEAD_AFTER_MS.min })
      default:
        return assertNever(act)
    }
  }

  #configure(...[change, undo]: Parameters<ClientCore['configure']>[0][]): Undo {
    const { cluster } = this.#tools
    const ask = (changes: typeof change) => {
      if (changes === undefined) return
      this.#client.configure(changes).catch((error) => {
        if (!EXPECTED.includes(error.code)) cluster.report(`a settings change failed unexpectedly: ${error}`)
      })
    }
    ask(change)
    return () => ask(undo)
  }

  #repeat(action: () => void): Undo {
    let isOver = false
    const again = () => {
      if (isOver) return
      action()
      this.#tools.cluster.scheduler.schedule(AGAIN_MS, again)
    }
    again()
    return () => {
      isOver = true
    }
  }

  /** Sends random placement operations for some ranges. Any node may be the target, even one that is down. */
  #order(): void {
    const { cluster, random } = this.#tools
    for (const descriptor of descriptorsOf(cluster.nodes).values()) {
      if (!random.chance(0.3)) continue
      const { range, epoch, generation } = descriptor
      const now = voterNodes(descriptor)
      const to = random.pick(cluster.nodes).id
      const voters = now.includes(to) ? now : swapped(now, { from: random.pick(now), to })
      const kind = now.includes(to) && random.chance(0.3) ? 'transfer' : 'move'
      const rule = random.pick(['decommissioning', 'decommissioning', 'bytes', 'dead'] as const)
      const sender = random.pick(cluster.nodes)
      for (const node of now) sender.send(node, { type: 'order', range, epoch, generation, kind, to, voters, rule })
    }
  }
}
