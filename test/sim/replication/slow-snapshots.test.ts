import { afterEach, expect, it, vi } from 'vitest'
import { SnapshotReader } from '../../../src/store/replicas/background/snapshots/reader.js'
import { withPlacementFixture } from './placement-fixture.js'

afterEach(() => void vi.restoreAllMocks())

it.each([
  ['the time limit of a snapshot', 2_500, { snapshotMsMax: 1_000 }],
  ['the idle timeout', 12_000, {}],
])('a wiped node recovers although reading a chunk takes longer than %s', (_, readMs, limits) =>
  withPlacementFixture({ ranges: 1, limits }, async ({ db, cluster, replica, sleep }) => {
    await db.put('k10', 1)
    const { read } = SnapshotReader.prototype
    vi.spyOn(SnapshotReader.prototype, 'read').mockImplementation(function (this: SnapshotReader, cursor, done) {
      if (cursor === this.start) void sleep(readMs).then(() => read.call(this, cursor, done))
      else read.call(this, cursor, done)
    })
    cluster.wipe(3)
    cluster.restart(3)
    const isRecovered = () => cluster.node(3).store !== null && replica(3, 2)?.hasState === true
    for (let second = 0; second < 60 && !isRecovered(); second++) await sleep(1_000)
    expect(isRecovered()).toBe(true)
  }),
)
