import { descriptorBytes } from '../../../../common/base/descriptor.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import { MERGE_RANGE_VERSION } from '../../../../common/base/range-version.js'
import { limitToOneMessage } from '../../node/index/meta-publisher.js'
import { lastKnownRangeOf } from '../../replica/last-known-range.js'
import type { Replica } from '../../replica/replica.js'
import { type MergeDeps, propose } from './deps.js'

type MergeCleanerDeps = Pick<MergeDeps, 'limits' | 'replicas' | 'index' | 'markActive'> & {
  remove(replica: Replica): void
}

/**
 * Removes what merges leave behind: the replicas of absorbed ranges, and their rows in the meta range. An absorbed range
 * has no leader that could tell its replicas, so each node goes by its copy of the meta index.
 */
export class MergeCleaner {
  readonly #deps: MergeCleanerDeps
  /** The index's revision when it last had nothing to clean up, and whether this node could delete rows then. */
  #clean = { revision: 0, mayDelete: false }
  #isDeleting = false

  constructor(deps: MergeCleanerDeps) {
    this.#deps = deps
  }

  poll(replicas: Iterable<Replica>): void {
    const { index, remove } = this.#deps
    if (!index.hasMerges) return
    for (const replica of [...replicas]) {
      if (this.#isDisposable(replica)) remove(replica)
      else if (replica.hasState && index.hasNewerPartOf(replica.descriptor)) this.#applyIndexedSplits(replica)
    }
    this.#cleanIndex()
  }

  /**
   * Commits the splits in the replica's log whose child the index lists, and returns whether it has entries to apply.
   *
   * Live ranges need this too. If only the child of a split is indexed, other nodes keep their absorbed replicas until
   * the parent is. Those block the parent's snapshots and voters, so it may have no quorum to learn of its own split.
   */
  #applyIndexedSplits(replica: Replica): boolean {
    const { index } = this.#deps
    return replica.catchUpTo(replica.uncommittedSplits().filter(({ child }) => index.descriptorOf(child) !== undefined))
  }

  /**
   * A lagging replica may not have applied a split that preceded the merge. The child counts on this node for a copy of
   * its keys, which would be deleted with the replica (decision 0013). So it stays until the index shows who has those
   * keys now, and first applies every split whose child is listed. A child that was absorbed too needs no copy.
   */
  #isDisposable(replica: Replica): boolean {
    const { index } = this.#deps
    const known = lastKnownRangeOf(replica)
    if (known === null || !index.isAbsorbed(known)) return false
    if (!replica.hasState || replica.isRetired) return true
    return !this.#applyIndexedSplits(replica) && index.supersedes(known)
  }

  #cleanIndex(): void {
    const { index, replicas, limits } = this.#deps
    const meta = replicas.get(META_RANGE)
    const mayDelete = meta?.isLeader === true && meta.machine.bookkeeping.rangeVersion >= MERGE_RANGE_VERSION
    if (this.#isDeleting || (this.#clean.revision === index.revision && this.#clean.mayDelete === mayDelete)) return
    index.forgetAbsorbed()
    const descriptors = mayDelete ? limitToOneMessage(index.obsoleteRows(), limits) : []
    if (descriptors.length === 0) {
      this.#clean = { revision: index.revision, mayDelete }
      return
    }
    this.#isDeleting = true
    const bytes = descriptors.reduce((sum, each) => sum + descriptorBytes(each), 0)
    propose(this.#deps, meta!, { make: (version) => ({ kind: 'unpublish', version, descriptors }), bytes }, () => {
      this.#isDeleting = false
    })
  }
}
