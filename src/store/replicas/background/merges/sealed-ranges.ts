import type { Version } from '../../../../common/base/ids.js'
import { mergeStateOf } from '../../../kv/merge.js'
import type { Seal } from '../../../kv/types.js'
import type { RetireAnswerMessage } from '../../base/merge-messages.js'
import type { Replica } from '../../replica/replica.js'
import { type MergeDeps, propose } from './deps.js'

const RETRY_MS = 200
const STUCK_MS = 10_000

interface Progress {
  readonly seal: Version
  readonly sinceMs: number
  askedMs: number | null
  /** Whether an `absorb` or `unseal` is being replicated. */
  isEnding: boolean
  isReported: boolean
}

/**
 * Finishes the merges of the sealed ranges that this node leads. It asks the right range for its decision until the seal
 * has ended, so a new leader needs nothing from the old one.
 */
export class SealedRanges {
  readonly #deps: MergeDeps
  readonly #sealed = new Map<Replica, Progress>()

  constructor(deps: MergeDeps) {
    this.#deps = deps
  }

  get size(): number {
    return this.#sealed.size
  }

  /** Call this for a replica that may have become sealed, or the leader. */
  discover(replica: Replica): void {
    const { seal } = mergeStateOf(replica.machine.bookkeeping)
    if (seal === null || !replica.isLeader || this.#sealed.get(replica)?.seal === seal.version) return
    const sinceMs = this.#deps.monotonicMs()
    this.#sealed.set(replica, { seal: seal.version, sinceMs, askedMs: null, isEnding: false, isReported: false })
  }

  poll(): void {
    for (const [replica, progress] of this.#sealed) {
      const { seal } = mergeStateOf(replica.machine.bookkeeping)
      if (!replica.isLeader || seal?.version !== progress.seal) this.#sealed.delete(replica)
      else if (this.#isRightRangeGone(replica, seal)) this.#unseal(replica, progress)
      else this.#maybeAsk(replica, seal, progress)
    }
  }

  onAnswer(replica: Replica, { seal, retired, oldestRead }: RetireAnswerMessage): void {
    const progress = this.#sealed.get(replica)
    if (progress?.seal !== seal || progress.isEnding) return
    if (retired === null) return this.#unseal(replica, progress)
    if (oldestRead !== null) replica.retention.readers.record(oldestRead)
    progress.isEnding = true
    const bytes = 128 + (retired.end?.length ?? 0) + 8 * retired.digests.length
    const make = (version: Version) => ({ kind: 'absorb', version, seal: progress.seal, right: retired }) as const
    propose(this.#deps, replica, { make, bytes, seen: retired.clock, endsEntry: true }, () => {
      progress.isEnding = false
    })
  }

  /**
   * Whether the right range will never answer, because it was absorbed before a delayed offer led to this seal, or a
   * recovery has replaced it. If this very seal has absorbed it, a later `unseal` has no effect.
   */
  #isRightRangeGone({ descriptor }: Replica, { right, rightGeneration }: Seal): boolean {
    const owner = this.#deps.index.ownerOf(descriptor.span.end!)
    return owner !== null && owner.range !== right && owner.generation > rightGeneration
  }

  #unseal(replica: Replica, progress: Progress): void {
    if (progress.isEnding) return
    progress.isEnding = true
    propose(this.#deps, replica, { make: (version) => ({ kind: 'unseal', version, seal: progress.seal }) }, () => {
      progress.isEnding = false
    })
  }

  #maybeAsk({ range, machine }: Replica, { right, version: seal }: Seal, progress: Progress): void {
    const { self, index, logger, monotonicMs, others, send } = this.#deps
    const nowMs = monotonicMs()
    if (progress.isEnding || (progress.askedMs !== null && nowMs - progress.askedMs < RETRY_MS)) return
    // Repeated requests go to all nodes, because the index may be outdated while the meta range has no leader.
    const listed = progress.askedMs === null ? index.descriptorOf(right)?.replicas.map(({ node }) => node) : undefined
    progress.askedMs = nowMs
    const { gcThreshold } = machine.bookkeeping
    for (const node of listed ?? [self, ...others()])
      send(node, { type: 'retireRequest', range: right, left: range, seal, gcThreshold, isForwarded: false })
    if (progress.isReported || nowMs - progress.sinceMs < STUCK_MS) return
    progress.isReported = true
    logger.log('warn', 'a merge is stuck: the range takes no writes until its neighbour has a leader', { range, right })
  }
}
