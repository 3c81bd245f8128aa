import type { NodeId } from '../../../common/base/ids.js'
import { META_RANGE } from '../../../common/base/ids.js'
import type { Logger } from '../../../common/base/ports.js'
import { POLICY_VERSION, SETTINGS_VERSION } from '../../../common/base/range-version.js'
import type { ReplyError } from '../../../common/protocol/requests.js'
import type { Replica } from '../replica.js'
import { failed, failure, overloaded, type ProposalResult } from '../replies.js'
import { INTERNAL_PROPOSAL } from '../writes/proposals.js'

export interface RangeVersionsDeps {
  readonly replicas: { values(): Iterable<Replica> }
  /** The newest range version that this binary supports. */
  readonly supported: number
  /**
   * The newest range version that the binary on a node supports; null if that node has not announced it since this one
   * started.
   */
  supportedBy(node: NodeId): number | null
  markActive(replica: Replica): void
  readonly logger: Logger
}

/**
 * Raises the range version of locally led ranges to the newest one that the binaries of all their replicas support.
 * While any binary is older, entries keep their old semantics and every node can still be rolled back (decision 0015).
 */
export class RangeVersions {
  readonly #deps: RangeVersionsDeps

  constructor(deps: RangeVersionsDeps) {
    this.#deps = deps
  }

  /** Whether a range led by this node has a lower range version than this node's binary supports. */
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

  /**
   * Finalizes an upgrade by raising the meta range to the version at which it can store users. This cannot be rolled
   * back.
   */
  finalizeUpgrade(meta: Replica, done: (settled: ProposalResult) => void): void {
    if (meta.machine.bookkeeping.rangeVersion >= POLICY_VERSION) return done({ kind: 'done', version: meta.clock })
    const old = meta.descriptor.replicas.find(({ node }) => (this.#deps.supportedBy(node) ?? 0) < POLICY_VERSION)
    if (old === undefined) this.#raise(meta, POLICY_VERSION, done)
    else
      done(
        failed(
          failure('PERMISSION_DENIED', `node ${old.node} runs an older release, or is down: upgrade all nodes first`),
        ),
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
      ...INTERNAL_PROPOSAL,
    })
    if (!accepted) done(failed(overloaded(`too many proposals are waiting for range ${replica.range}`)))
    this.#deps.markActive(replica)
  }
}

/**
 * The version to which a range upgrades automatically once all binaries support `supported`, or null if it stays as it
 * is.
 */
function upgradeTarget({ range, machine, descriptor }: Replica, supported: number): number | null {
  const { rangeVersion } = machine.bookkeeping
  if (supported <= POLICY_VERSION && range !== META_RANGE) return null
  // A cluster that is being bootstrapped has no earlier release to roll back to. Only a loss-of-quorum recovery raises
  // the meta range's generation.
  const isNew = rangeVersion < SETTINGS_VERSION && descriptor.generation === 1
  const to = supported === POLICY_VERSION && !isNew ? SETTINGS_VERSION : supported
  return to > rangeVersion ? to : null
}

/** The error for a write of users or roles if the meta range's version is too old to store them, and otherwise null. */
export function policyWriteRejection({ machine }: Replica): ReplyError | null {
  const { rangeVersion } = machine.bookkeeping
  if (rangeVersion >= POLICY_VERSION) return null
  if (rangeVersion < SETTINGS_VERSION)
    return failure('UNAVAILABLE', 'the meta range has not heard from all its nodes yet')
  const what = "once it stores users, this cluster can't go back to release 0.1.0"
  return failure(
    'PERMISSION_DENIED',
    `${what}. Nothing was changed: to continue, add --finalize-upgrade, or call db.auth.finalizeUpgrade()`,
  )
}
