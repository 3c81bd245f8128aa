import { describe, expect, it } from 'vitest'
import type { LogIndex, NodeId, RangeId, ReplicaId, Term, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { Entry } from '../../../src/store/raft/types.js'
import { EntryRepair } from '../../../src/store/replicas/background/repair/entry-repair.js'
import { WalWriter } from '../../../src/store/replicas/base/log/wal-writer.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { Wal, WalItem } from '../../../src/store/storage/types.js'

const range = 2 as RangeId
const SEVEN = 7 as LogIndex
const replicas = [1, 2, 3].map((id) => ({ replica: id as ReplicaId, node: id as NodeId, role: 'voter' as const }))

/** Replica 1 with a corrupt entry 7 of term 1. */
function createFixture() {
  const log = { indexes: [SEVEN], term: 1 as Term }
  const raft = { leader: null as ReplicaId | null }
  const replica = {
    range,
    id: 1,
    applied: 5,
    firstCorruptIndex: null,
    allowTruncationTo: () => {},
    descriptor: { replicas },
    raft,
    leaderNode: null,
  }
  const sent: PeerMessage[] = []
  const lost: string[] = []
  const repair = new EntryRepair({
    limits,
    replicas: new Map([[range, replica as unknown as Replica]]),
    wal: { corruptIndexes: () => log.indexes, reader: () => ({ term: () => log.term }) } as unknown as Wal,
    repair: () => {},
    onLost: (_, what) => lost.push(what),
    send: (_, message) => sent.push(message),
    markActive: () => {},
    logger: silentLogger,
  })
  repair.watch(replica as unknown as Replica)
  const replyMissing = (from: number): void =>
    repair.onFetched({
      type: 'fetchedEntry',
      range,
      from: from as ReplicaId,
      to: 1 as ReplicaId,
      index: SEVEN,
      entry: null,
    })
  return { repair, replica, log, sent, lost, replyMissing }
}

describe('a corrupt Raft log entry', () => {
  it('invalidates the state if no replica has it, until a snapshot covers it', () => {
    const { repair, replica, log, lost, replyMissing } = createFixture()
    expect(replica.firstCorruptIndex).toBe(SEVEN)
    for (const from of [2, 3]) replyMissing(from)
    repair.poll()
    expect(lost).toHaveLength(1)
    log.indexes = []
    replica.applied = 9
    repair.poll()
    expect(replica.firstCorruptIndex).toBeNull()
    expect(repair.isWaiting).toBe(false)
  })

  it('counts as lost once the leader does not have it', () => {
    const { repair, replica, lost, replyMissing } = createFixture()
    replica.raft.leader = 3 as ReplicaId
    replyMissing(2)
    repair.poll()
    expect(lost).toHaveLength(0)
    replyMissing(3)
    repair.poll()
    expect(lost).toHaveLength(1)
  })

  it('is requested again if the installed snapshot ends before it', () => {
    const { repair, replica, sent, replyMissing } = createFixture()
    for (const from of [2, 3]) replyMissing(from)
    repair.poll()
    replica.applied = 6
    sent.length = 0
    repair.poll()
    expect(sent.map(({ type }) => type)).toEqual(['fetchEntry', 'fetchEntry'])
  })

  it('is not repaired if the previous batch has replaced it', () => {
    const appended: WalItem[][] = []
    let done = (): void => {}
    const walState = { corrupt: [SEVEN] as readonly LogIndex[], term: 1 as Term }
    const log = {
      node: {},
      corruptIndexes: () => walState.corrupt,
      reader: () => ({ term: () => walState.term }),
      append: (items: WalItem[], then: () => void) => {
        appended.push(items)
        done = then
      },
    } as unknown as Wal
    const writer = new WalWriter(log, limits, { wake() {}, wakeSoon() {} })
    const entry = (term: number): Entry => ({
      index: SEVEN,
      term: term as Term,
      timestamp: 70 as Version,
      kind: 'noop',
      payload: new Uint8Array(0),
    })
    let repaired = 0
    writer.repair(range, entry(1), () => repaired++)
    writer.flush()
    expect(appended.at(-1)!.map(({ kind }) => kind)).toEqual(['repair'])
    done()
    writer.repair(range, entry(1), () => repaired++)
    walState.corrupt = []
    writer.flush()
    expect(appended.at(-1)).toEqual([])
    done()
    writer.drainFinished()
    expect(repaired).toBe(2)
  })
})
