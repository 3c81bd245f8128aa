import { describe, expect, it } from 'vitest'
import type { LogIndex, RangeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { neverBuggify } from '../../../src/common/base/ports.js'
import type { WalWriter } from '../../../src/store/replicas/base/log/wal-writer.js'
import { StateSync } from '../../../src/store/replicas/node/state/state-sync.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { StateStore, Wal } from '../../../src/store/storage/types.js'

function replicaOf(range: number) {
  return {
    range: range as RangeId,
    stateEpoch: 0,
    isCheckpointable: true,
    truncationBounds: { applied: 5 as LogIndex, allPersisted: 5 as LogIndex, bytesAbove: () => 0 },
    needsCheckpoint: () => true,
    checkpoint: () => ({ range }),
    beginCheckpointWrite: () => {},
    finishCheckpointWrite() {
      this.written++
    },
    written: 0,
  }
}

function createFixture() {
  const replicas = new Map([2, 3, 4].map((range) => [range as RangeId, replicaOf(range)]))
  const written: number[][] = []
  let synced: () => void = () => {}
  let durable: () => void = () => {}
  const stateSync = new StateSync({
    hasPausedReplica: () => false,
    wal: { appendedBytes: 0 } as Wal,
    state: { marker: 9, sync: (done: () => void) => (synced = done) } as unknown as StateStore,
    writer: {
      updateNodeRecord: () => {},
      writeCheckpoints: (list: readonly { range: RangeId }[], done: () => void) => {
        written.push(list.map(({ range }) => range))
        durable = done
      },
    } as unknown as WalWriter,
    replicas: replicas as unknown as ReadonlyMap<RangeId, Replica>,
    wake: () => {},
    buggify: neverBuggify,
    limits: { ...limits, logRetainedForFollowersBytes: 1_000, stateSyncEveryBytes: 1_000 },
    pinned: () => null,
  })
  return { stateSync, replicas, written, synced: () => synced(), durable: () => durable() }
}

describe('a state sync', () => {
  it('skips the checkpoint of a replica that was replaced or removed during the sync', () => {
    const { stateSync, replicas, written, synced } = createFixture()
    stateSync.start(() => {})
    replicas.get(3 as RangeId)!.stateEpoch++
    replicas.delete(4 as RangeId)
    synced()
    expect(written).toEqual([[2]])
  })

  it('starts immediately after a split, as the child has no checkpoint before it', () => {
    const { stateSync, written, synced, durable } = createFixture()
    expect(stateSync.maybeStart()).toBe(false)
    stateSync.requestForChild()
    expect(stateSync.maybeStart()).toBe(true)
    synced()
    durable()
    expect([written, stateSync.maybeStart()]).toEqual([[[2, 3, 4]], false])
  })

  it('ignores a checkpoint whose state was replaced while it was being written', () => {
    const { stateSync, replicas, synced, durable } = createFixture()
    stateSync.start(() => {})
    synced()
    const [two, three] = [replicas.get(2 as RangeId)!, replicas.get(3 as RangeId)!]
    three.stateEpoch++
    durable()
    expect([two.written, three.written]).toEqual([1, 0])
  })
})
