import type { NodeId } from '../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../common/base/ids.js'
import type { Logger } from '../../../common/base/ports.js'
import { POLICY_VERSION, SETTINGS_VERSION } from '../../../common/base/range-version.js'
import type { ReplyError } from '../../../common/protocol/requests.js'
import type { Replica } from '../replica.js'
import { failed, failure, overloaded, type ProposalResult } from '../replies.js'

const COMMAND_BYTES = 64

export interface RangeVersionsDeps {
  readonly replicas: { values(): Iterable<Replica> }
  /** The newest range version that this program supports. */
  readonly supported: number
  /**
   * The newest range version that the program on a node supports; null if that node has not announced it since this one
   * started.
   */
  supportedBy(node: NodeId): number | null
  markActive(replica: Replica): void
  readonly logger: Logger
}

/**
 * Raises the range version, for ranges led by this node, to the newest one that the programs of all replicas support.
 * While one program is older, entries keep their old meaning, and each node may return to its former program (decision
 * 0015).
 */
export class RangeVersions {
  readonly #deps: RangeVersionsDeps

  constructor(deps: RangeVersionsDeps) {
    this.#deps = deps
  }

  /** Whether a range led here has a lower range version than this node's program supports. */
  get isWaiting(): boolean {
    for (const replica of this.#deps.replicas.values()) if (this.#canUpgrade(replica)) return true
    return false
  }

  #canUpgrade(replica: Replica): boolean {
    return replica.isLeader && replica.hasState && upgradeTarget(replica, this.#deps.supported) !== null
  }

  poll(): void {
    for (const replica of this.#deps.replicas.values()) if (this.#canUpgrade(replica)) this.#maybeRaise(replica)
  }

  /** Raises the meta range to the version at which it stores users. */
  finalizeUpgrade(meta: Replica, done: (settled: ProposalResult) => void): void {
    if (meta.machine.bookkeeping.rangeVersion >= POLICY_VERSION) return done({ kind: 'done', version: meta.clock })
    const old = meta.descriptor.replicas.find(({ node }) => (this.#deps.supportedBy(node) ?? 0) < POLICY_VERSION)
    if (old === undefined) this.#raise(meta, POLICY_VERSION, done)
    else
      done(
        failed(failure('PERMISSION_DENIED', `node ${old.node} runs an older release, or is down: upgrade all nodes first`)),
      )
  }

  #maybeRaise(replica: Replica): void {
    const supported = Math.min(...replica.descriptor.replicas.map(({ node }) => this.#deps.supportedBy(node) ?? 0))
    const to = upgradeTarget(replica, supported)
    if (to !== null) this.#raise(replica, to, () => {})
  }

  #raise(replica: Replica, to: number, done: (settled: ProposalResult) => void): void {
    const raised = { range: replica.range, from: replica.machine.bookkeeping.rangeVersion, to }
    const accepted = replica.proposals.offer({
      make: (version) => ({ kind: 'rangeVersion', version, to }),
      settle: (settled) => {
        if (settled.kind === 'done') this.#deps.logger.log('info', 'range version raised', raised)
        done(settled)
      },
      bytes: COMMAND_BYTES,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    if (!accepted) done(failed(overloaded(`too many proposals are waiting for range ${replica.range}`)))
    this.#deps.markActive(replica)
  }
}

/** The version to which a range goes by itself once all programs support `known`; null: it stays. */
function upgradeTarget({ range, machine, descriptor }: Replica, supported: number): number | null {
  const { rangeVersion } = machine.bookkeeping
  if (supported <= POLICY_VERSION && range !== META_RANGE) return null
  // A cluster that is just being made has no release to go back to. Only a recovery raises this generation.
  const isNew = rangeVersion < SETTINGS_VERSION && descriptor.generation === 1
  const to = supported === POLICY_VERSION && !isNew ? SETTINGS_VERSION : supported
  return to > rangeVersion ? to : null
}

/** Why the meta range can't take a write of users yet; null: it can. */
export function refusalOfPolicy({ machine }: Replica): ReplyError | null {
  const { rangeVersion } = machine.bookkeeping
  if (rangeVersion >= POLICY_VERSION) return null
  if (rangeVersion < SETTINGS_VERSION)
    return failure('UNAVAILABLE', 'the meta range has not heard from all its nodes yet')
  const what = "once it stores users, this cluster can't go back to release 0.1.0"
  return failure(
    'PERMISSION_DENIED',
    `${what}. Nothing was changed: to go on, add --no-way-back, or call db.access.finalizeUpgrade()`,
  )
}
