import { assert } from '../../../src/common/base/assert.js'
import type { Node } from './node.js'
import { testConfig } from './node.js'

/**
 * Checks that no leader is elected during another's lease (thesis 6.4.1). Once a leader has committed an entry of its
 * term, its lease lasts for the minimum election timeout from when it sent the latest confirmed heartbeat round. All
 * clocks must run at the same speed.
 */
export class LeaseChecker {
  now = 0
  extended = 0
  /**
   * Number of leaders elected within an election timeout of their start, because the others had reported that there is
   * no leader.
   */
  early = 0
  readonly #startedAt = new Map<Node['raft'], number>()
  readonly #terms = new Map<Node['raft'], { readonly term: number; readonly sentAt: number[]; until: number }>()

  stateChanged({ maybeRaft }: Node): void {
    if (maybeRaft?.role !== 'leader') return
    const lease = this.#of(maybeRaft)
    const { last, confirmed } = maybeRaft.readRounds
    while (lease.sentAt.length < last) lease.sentAt.push(this.now)
    if (confirmed === 0 || !maybeRaft.mayLease || !maybeRaft.isReadyToServe()) return
    const until = lease.sentAt[confirmed - 1]! + testConfig.electionTicksMin
    if (until > lease.until) this.extended += 1
    lease.until = until
  }

  started({ raft }: Node): void {
    this.#startedAt.set(raft, this.now)
  }

  elected(node: Node, leaders: readonly Node[]): void {
    if (this.now < (this.#startedAt.get(node.raft) ?? 0) + testConfig.electionTicksMin) this.early += 1
    for (const { maybeRaft, id } of leaders) {
      if (maybeRaft === null || maybeRaft === node.maybeRaft || maybeRaft.term > node.raft.term || !maybeRaft.mayLease)
        continue
      assert(this.now >= this.#of(maybeRaft).until, 'elected within a lease', node.id, id, this.now)
    }
  }

  #of(raft: Node['raft']) {
    const known = this.#terms.get(raft)
    if (known?.term === raft.term) return known
    const lease = { term: raft.term, sentAt: [], until: 0 }
    this.#terms.set(raft, lease)
    return lease
  }
}
