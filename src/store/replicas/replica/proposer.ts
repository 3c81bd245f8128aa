import { assert } from '../../../common/base/assert.js'
import type { Descriptor, ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { ReplicaId, Version } from '../../../common/base/ids.js'
import { maxVersion, nextVersion } from '../../../common/base/version.js'
import type { Command } from '../../kv/types.js'
import type { Raft } from '../../raft/raft.js'
import { configurationOf, isSameConfiguration } from '../base/configuration.js'
import type { ReplicaAppliedState } from './applied-state.js'
import type { Proposals } from './proposals.js'
import type { ReplicaHost } from './types.js'

const NO_PAYLOAD = new Uint8Array(0)

interface ProposerDeps {
  readonly host: ReplicaHost
  readonly raft: Raft
  readonly state: ReplicaAppliedState
  readonly proposals: Proposals
}

/**
 * Proposes a range's Raft entries and assigns their versions (MVCC timestamps). An entry's timestamp is the version of
 * its last command.
 *
 * Timestamps must strictly increase along the log, even if a new leader's clock is behind. So a new version is the
 * current time, raised if necessary above the last version assigned here, the last applied entry, and the last entry in
 * the log, committed or not.
 */
export class Proposer {
  readonly #host: ReplicaHost
  readonly #raft: Raft
  readonly #state: ReplicaAppliedState
  readonly #proposals: Proposals
  /** The highest version that this node has assigned to a command of this range. */
  #lastProposed: Version

  constructor({ host, raft, state, proposals }: ProposerDeps) {
    this.#host = host
    this.#raft = raft
    this.#state = state
    this.#proposals = proposals
    this.#lastProposed = this.#clock
  }

  get #descriptor(): Descriptor {
    return this.#state.machine.bookkeeping.descriptor
  }

  get #clock(): Version {
    return this.#state.machine.bookkeeping.clock
  }

  /** From now on only higher versions are assigned. */
  raiseTo(version: Version): void {
    this.#lastProposed = maxVersion(this.#lastProposed, version)
  }

  /** Proposes waiting commands, in one entry per call. */
  propose(): void {
    if (this.#proposals.waiting === 0 || !this.#raft.canPropose()) return
    const above = maxVersion(maxVersion(this.#lastProposed, this.#raft.lastTimestamp), this.#clock)
    const commandsMax = this.#host.buggify('short entry') ? 1 : this.#host.limits.entryCommandsMax
    const now = this.#host.now()
    const taken = this.#proposals.takeEntry({ above, commandsMax, now, monotonicMs: this.#host.monotonicMs() })
    if (taken === null) return
    const { commands, proposals, bytes } = taken
    const timestamp = commands.at(-1)!.version
    const payload = this.#host.codec.encodeCommands(commands)
    const position = this.#raft.propose({ kind: 'commands', timestamp, payload })
    assert(position !== null, 'a leader that can propose must accept the entry', this.#descriptor.range)
    this.#lastProposed = timestamp
    this.#proposals.proposed(position.index, { term: position.term, commands, proposals, bytes })
    this.#state.prefetch(commands)
  }

  /** Whether a membership change may be proposed: the last one is applied, and the Raft core would accept one. */
  get mayChangeReplicas(): boolean {
    if (this.#state.storages.length === 0 || !this.#raft.canChangeConfiguration()) return false
    return isSameConfiguration(configurationOf(this.#descriptor.replicas), this.#raft.configuration)
  }

  /** Proposes a membership change as a separate entry. Returns false if that is not possible now. */
  proposeReplicas(change: { replicas: readonly ReplicaDescriptor[]; nextReplica: ReplicaId }): boolean {
    if (!this.mayChangeReplicas) return false
    const above = maxVersion(maxVersion(this.#lastProposed, this.#raft.lastTimestamp), this.#clock)
    const version = maxVersion(nextVersion(above), this.#host.now())
    const { replicas, nextReplica } = change
    const command: Command = { kind: 'replicas', version, epoch: this.#descriptor.epoch + 1, replicas, nextReplica }
    const payload = this.#host.codec.encodeCommands([command])
    if (this.#raft.propose({ kind: 'configuration', timestamp: version, payload }) === null) return false
    this.#lastProposed = version
    return true
  }

  /** Timestamp for an entry that the Raft core itself writes, such as the no-op of a new term. */
  timestampAbove(above: Version): Version {
    const highest = maxVersion(maxVersion(above, this.#lastProposed), this.#clock)
    this.#lastProposed = maxVersion(nextVersion(highest), this.#host.now())
    return this.#lastProposed
  }

  /**
   * Advances the Raft log, and so every replica's clock, to `version`. Proposes an empty entry unless the last entry
   * already reaches it.
   */
  advanceTo(version: Version): void {
    if (!this.#raft.canPropose() || this.#raft.lastTimestamp >= version) return
    const timestamp = maxVersion(this.timestampAbove(this.#raft.lastTimestamp), version)
    this.#lastProposed = timestamp
    const position = this.#raft.propose({ kind: 'noop', timestamp, payload: NO_PAYLOAD })
    assert(position !== null, 'a leader that can propose must accept the entry', this.#descriptor.range)
  }
}
