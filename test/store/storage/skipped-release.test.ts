// A node refuses the directory of a release that is older than the previous one.
import { expect, it } from 'vitest'
import type { ClusterId, IncarnationId, NodeId } from '../../../src/common/base/ids.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { Files } from '../../../src/store/storage/files.js'
import { type NodeIdentity, newIdentity, withIncarnation, writeIdentity } from '../../../src/store/storage/identity.js'
import { openMemberWal } from '../../../src/store/storage/member-wal.js'
import { append, memoryFiles, nodeItem, openTestWal, throwing, withSegments } from './wal/support.js'

const NEVER_STARTED: NodeIdentity = { ...newIdentity('disk'), cluster: 'c' as ClusterId, node: 1 as NodeId }
const STARTED_ONCE = withIncarnation(NEVER_STARTED, { id: 1 as IncarnationId, batch: 1 })

/** Starts and stops a node, and returns its new identity. */
async function start(files: Files, identity: NodeIdentity): Promise<NodeIdentity> {
  const opened = await openMemberWal({
    dataDir: 'data',
    files,
    identity,
    hasPeers: true,
    incarnation: (identity.incarnations.length + 1) as IncarnationId,
    limits: withSegments(64 * 1024),
    clock: { monotonicMs: () => 0, wallMs: () => 0, setTimer: () => () => {}, defer: setImmediate },
    logger: silentLogger,
    fatal: throwing,
    moveAside: async () => null,
    newToken: () => 'another disk',
  })
  await opened.wal.close()
  return opened.identity
}

/** Returns a directory whose node record has no range watermark. */
async function withoutWatermark(identity: NodeIdentity): Promise<Files> {
  const files = memoryFiles()
  const wal = await openTestWal(files)
  await append(wal, [nodeItem({ incarnationCounter: identity.incarnations.length })])
  await wal.close()
  await writeIdentity(files, identity)
  return files
}

it('a directory on which only 0.3.0 has run is refused with advice, and gets no record of the start', async () => {
  const files = await withoutWatermark(STARTED_ONCE)
  const identityFile = await files.read('node.json')
  await expect(start(files, STARTED_ONCE)).rejects.toThrow(/data .*0\.3.*with Holdfast 0\.4 first/)
  expect(await files.read('node.json')).toEqual(identityFile)
  const wal = await openTestWal(files)
  expect(wal.node).toEqual({ nextStorage: 1, directoryToken: 'disk', incarnationCounter: 1, stateMarker: 0 })
  await wal.close()
})

it.each<[string, NodeIdentity, number]>([
  ['has just been restored', { ...NEVER_STARTED, hasWal: true }, 2],
  ['has rejoined, and has not reached the meta range yet', { ...STARTED_ONCE, rejoins: [9 as IncarnationId] }, 3],
])('a node that %s starts twice, although it has no watermark at first', async (_, identity, starts) => {
  const files = await withoutWatermark(identity)
  const last = await start(files, await start(files, identity))
  expect(last.incarnations).toHaveLength(starts)
})
