import { describe, expect, it } from 'vitest'
import type { IncarnationId, ClusterId, Generation, Key, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import {
  incarnationHistoryOf,
  type NodeIdentity,
  newIdentity,
  nextIncarnationCounter,
  readIdentity,
  withRejoin,
  withIncarnation,
  writeIdentity,
} from '../../../src/store/storage/identity.js'
import { memoryFiles } from './log-support.js'

const nobody = newIdentity('token-1')
const nodes = [{ node: 1 as NodeId, clientAddress: 'a:1', peerAddress: 'a:2', pid: 0 }]
const range = {
  range: 2 as RangeId,
  span: { start: '\u0000\u0000\u0000\u0010' as Key, end: '\u0000\u00ff é"' as Key },
  generation: 1 as Generation,
  epoch: 0,
  replicas: [{ replica: 1 as ReplicaId, node: 1 as NodeId, role: 'voter' as const }],
  nextReplica: 2 as ReplicaId,
}
const somebody: NodeIdentity = {
  ...nobody,
  cluster: '0123456789abcdef0123456789abcdef' as ClusterId,
  node: 1 as NodeId,
  incarnations: [{ counter: 1, id: 99 as IncarnationId, batch: 1 }],
  rejoins: [5 as IncarnationId],
  hasWal: true,
  bootstrap: {
    nodes,
    ranges: [range, { ...range, span: { ...range.span, end: null } }],
    tokens: [{ node: 1 as NodeId, token: 'token-1' }],
  },
}

describe('the identity of a node', () => {
  it('is null at first', async () => {
    expect(await readIdentity(memoryFiles())).toBeNull()
  })

  const { bootstrap, cluster } = somebody
  const ballot = { round: 2, token: 'token-1' }
  const asked = { promised: ballot, accepted: { ballot, document: { cluster: cluster!, ...bootstrap! } } }

  it.each([nobody, somebody, { ...nobody, acceptor: asked }])('is read as it was written', async (identity) => {
    const files = memoryFiles()
    await writeIdentity(files, identity)
    files.crash()
    expect(await readIdentity(files)).toEqual(identity)
  })

  it('contains all boots, oldest first, with ascending numbers', async () => {
    const files = memoryFiles()
    let identity: NodeIdentity = nobody
    for (const boot of [7, 3, Number.MAX_SAFE_INTEGER]) {
      identity = withIncarnation(identity, { id: boot as IncarnationId, batch: identity.incarnations.length * 10 + 1 })
      await writeIdentity(files, identity)
    }
    files.crash()
    const found = (await readIdentity(files))!
    expect(found.incarnations.map(({ counter }) => counter)).toEqual([1, 2, 3])
    expect(incarnationHistoryOf(found)).toEqual({ boots: [7, 3, Number.MAX_SAFE_INTEGER], batches: [1, 11, 21], rejoins: [] })
    expect([nextIncarnationCounter(found), found.hasWal]).toEqual([4, true])
  })

  it('after a rejoin does not recreate the initial replicas, and stays the same', () => {
    const left = { ...somebody, token: 'new', hasWal: false, bootstrap: { ...somebody.bootstrap, ranges: [] } }
    expect(withRejoin(nobody, { token: 'new', mark: 6 as IncarnationId })).toEqual({ ...nobody, token: 'new', rejoins: [6] })
    expect(withRejoin(somebody, { token: 'new', mark: 6 as IncarnationId })).toEqual({ ...left, rejoins: [5, 6] })
  })

  it('is refused with any changed or missing byte, and the file is not changed', async () => {
    const files = memoryFiles()
    await writeIdentity(files, somebody)
    const good = (await files.read('node.json'))!
    for (let at = 0; at < good.length; at += 1) {
      const bytes = good.slice()
      bytes[at]! ^= 0x04
      files.put('node.json', bytes)
      const found = await readIdentity(files).catch((error: Error) => error)
      // A flipped bit between the members has no effect on the content.
      if (!(found instanceof Error)) expect(found, `at ${at}`).toEqual(somebody)
      else expect(found.message, `at ${at}`).toMatch(/^node\.json in the data directory is corrupt/)
      expect(files.contents('node.json')).toEqual(bytes)
      if (at >= good.length - 1) continue
      files.put('node.json', good.subarray(0, at))
      await expect(readIdentity(files), `cut at ${at}`).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
  })

  it('is refused with both numbers if it has a newer format', async () => {
    const files = memoryFiles()
    await files.replace('node.json', new Uint8Array(Buffer.from('{ "format": 3 }')))
    await expect(readIdentity(files)).rejects.toThrow('it is of format 2, this binary supports up to 1')
  })
})
