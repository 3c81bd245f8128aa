import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { LogIndex, ReplicaId, Term } from '../../../src/common/base/ids.js'
import type { SnapshotPullMessage } from '../../../src/store/replicas/base/ports.js'
import { replicaCodec } from '../../../src/store/storage/codec/replica-codec.js'
import { append } from './followers.js'
import type { StoreHarness } from './harness.js'
import { DATA, v } from './requests.js'

/**
 * Node 2 leads the data range in term 3 and sends node 1 a snapshot of it without records, at entry 20, with the
 * changes `changed` in the descriptor. Resolves when its only chunk has arrived and is not installed yet.
 */
export async function sendSnapshot(harness: StoreHarness, changed: Partial<Descriptor> = {}): Promise<void> {
  harness.receive(2, append(2, 3, []))
  await harness.runFor(20)
  const { bookkeeping } = harness.replica(DATA).machine
  const between = { range: DATA, from: 2 as ReplicaId, to: 1 as ReplicaId, id: 9 }
  harness.receive(2, {
    type: 'snapshotOffer',
    ...between,
    term: 3 as Term,
    index: 20 as LogIndex,
    entryTerm: 2 as Term,
    timestamp: v(5_000),
    urgency: 0,
    bytes: null,
    bookkeeping: { ...bookkeeping, clock: v(5_000), descriptor: { ...bookkeeping.descriptor, ...changed } },
  })
  await harness.runWhile(() => harness.messagesTo(2, 'snapshotPull').length === 0)
  const bytes = replicaCodec.encodeChunk({ records: [], changeLogs: [] })
  const pull = harness.messagesTo(2, 'snapshotPull').at(-1) as SnapshotPullMessage
  const since = pull.progress!
  const progress = { upTo: v(5_000), after: null }
  harness.receive(2, { type: 'snapshotChunk', ...between, sequence: 1, last: true, since, progress, urgency: 0, bytes })
}
