import { assert } from '../../../src/common/base/assert.js'
import type { Node } from './node.js'
import { testConfig } from './node.js'

/**
 * The lease that a store derives from the read rounds of a leader (thesis 6.4.1). It is valid when an entry of the
 * leader's term is committed, for the shortest election timeout after a round was sent that a majority has answered. No
 * other leader may be elected meanwhile. All clocks must run at the same speed.
 */
export class Leases {
  now = 0
  extended = 0
  /**
   * Number of leaders elected within an election timeout of their start, because the others had reported that there is
   * no leader.
   */
  early = 0
  readonly #startedAt = new Map<Node['up'], number>()
  readonly #terms = new Map<Node['up'], { readonly term: number; readonly left: number[]; until: number }>()

  moved({ raft }: Node): void {
    if (raft?.role !== 'leader') return
    const lease = this.#of(raft)
    const { last, confirmed } = raft.readRounds
    while (lease.left.length < last) lease.left.push(this.now)
    if (confirmed === 0 || !raft.mayLease || !raft.isReadyToServe()) return
    const until = lease.left[confirmed - 1]! + testConfig.electionTicksMin
    if (until > lease.until) this.extended += 1
    lease.until = until
  }

  started({ up }: Node): void {
    this.#startedAt.set(up, this.now)
  }

  elected(node: Node, leaders: readonly Node[]): void {
    if (this.now < (this.#startedAt.get(node.up) ?? 0) + testConfig.electionTicksMin) this.early += 1
    for (const { raft, id } of leaders) {
      if (raft === null || raft === node.raft || raft.term > node.up.term || !raft.mayLease) continue
      assert(this.now >= this.#of(raft).until, 'elected within a lease', node.id, id, this.now)
    }
  }

  #of(raft: Node['up']) {
    const known = this.#terms.get(raft)
    if (known?.term === raft.term) return known
    const lease = { term: raft.term, left: [], until: 0 }
    this.#terms.set(raft, lease)
    return lease
  }
}
