import type { NodeId } from '../../base/ids.js'
import { META_RANGE, NO_VERSION } from '../../base/ids.js'
import type { Logger } from '../../base/ports.js'
import { SETTINGS_VERSION } from '../../base/range-version.js'
import type { Replica } from '../replica.js'

const COMMAND_BYTES = 64

export interface RangeVersionParts {
  readonly replicas: { values(): Iterable<Replica> }
  /** The newest range version that this program supports. */
  readonly known: number
  /**
   * The newest range version that the program on a node supports; null if that node has not announced it since this one
   * started.
   */
  knownBy(node: NodeId): number | null
  touch(replica: Replica): void
  readonly logger: Logger
}

/**
 * Raises the range version, for ranges led by this node, to the newest one that the programs of all replicas support.
 * While one program is older, entries keep their old meaning, and each node may return to its former program (decision
 * 0015).
 */
export class RangeVersions {
  readonly #parts: RangeVersionParts

  constructor(parts: RangeVersionParts) {
    this.#parts = parts
  }

  /** Whether a range led here has a lower range version than this node's program supports. */
  get isWaiting(): boolean {
    for (const replica of this.#parts.replicas.values()) if (this.#isBelow(replica)) return true
    return false
  }

  #isBelow(replica: Replica): boolean {
    return replica.leads && replica.hasState && gainsBy(replica, this.#parts.known)
  }

  look(): void {
    for (const replica of this.#parts.replicas.values()) if (this.#isBelow(replica)) this.#maybeRaise(replica)
  }

  #maybeRaise(replica: Replica): void {
    const { rangeVersion } = replica.machine.bookkeeping
    const to = Math.min(...replica.descriptor.replicas.map(({ node }) => this.#parts.knownBy(node) ?? 0))
    if (!gainsBy(replica, to)) return
    replica.proposals.offer({
      make: (version) => ({ kind: 'rangeVersion', version, to }),
      settle: (settled) => {
        if (settled.kind !== 'done') return
        this.#parts.logger.log('info', 'range version raised', { range: replica.range, from: rangeVersion, to })
      },
      bytes: COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    this.#parts.touch(replica)
  }
}

function gainsBy({ range, machine }: Replica, version: number): boolean {
  return version > machine.bookkeeping.rangeVersion && (version !== SETTINGS_VERSION || range === META_RANGE)
}
