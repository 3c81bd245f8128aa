import { describe, expect, it } from 'vitest'
import type {
  ClusterId,
  Generation,
  IncarnationId,
  Key,
  NodeId,
  RangeId,
  ReplicaId,
} from '../../../src/common/base/ids.js'
import {
  incarnationHistoryOf,
  type NodeIdentity,
  newIdentity,
  nextIncarnationCounter,
  readIdentity,
  withIncarnation,
  withRejoin,
  writeIdentity,
} from '../../../src/store/storage/identity.js'
import { memoryFiles } from './wal/support.js'

const fresh = newIdentity('token-1')
const nodes = [{ node: 1 as NodeId, clientAddress: 'a:1', peerAddress: 'a:2', pid: 0 }]
const range = {
  range: 2 as RangeId,
  span: { start: '\u0000\u0000\u0000\u0010' as Key, end: '\u0000\u00ff é"' as Key },
  generation: 1 as Generation,
  epoch: 0,
  replicas: [{ replica: 1 as ReplicaId, node: 1 as NodeId, role: 'voter' as const }],
  nextReplica: 2 as ReplicaId,
}
const member: NodeIdentity = {
  ...fresh,
  cluster: '0123456789abcdef0123456789abcdef' as ClusterId,
  node: 1 as NodeId,
  incarnations: [{ counter: 1, id: 99 as IncarnationId, batch: 1 }],
  rejoins: [5 as IncarnationId],
  hasWal: true,
  bootstrap: {
    nodes,
    ranges: [range, { ...range, span: { ...range.span, end: null } }],
    replicationFactor: 3,
    tokens: [{ node: 1 as NodeId, token: 'token-1' }],
  },
}

describe('the identity of a node', () => {
  it('is null in a new directory', async () => {
    expect(await readIdentity(memoryFiles())).toBeNull()
  })

  const { bootstrap, cluster } = member
  const ballot = { round: 2, token: 'token-1' }
  const acceptor = {
    promised: ballot,
    accepted: { ballot, document: { cluster: cluster!, ...bootstrap!, replicationFactor: 3 } },
  }

  it.each([fresh, member, { ...fresh, acceptor }])('round-trips through node.json', async (identity) => {
    const files = memoryFiles()
    await writeIdentity(files, identity)
    files.crash()
    expect(await readIdentity(files)).toEqual(identity)
  })

  it('lists all incarnations, oldest first, with ascending counters', async () => {
    const files = memoryFiles()
    let identity: NodeIdentity = fresh
    for (const id of [7, 3, Number.MAX_SAFE_INTEGER]) {
      identity = withIncarnation(identity, { id: id as IncarnationId, batch: identity.incarnations.length * 10 + 1 })
      await writeIdentity(files, identity)
    }
    files.crash()
    const found = (await readIdentity(files))!
    expect(found.incarnations.map(({ counter }) => counter)).toEqual([1, 2, 3])
    expect(incarnationHistoryOf(found)).toEqual({
      incarnations: [7, 3, Number.MAX_SAFE_INTEGER],
      batches: [1, 11, 21],
      rejoins: [],
    })
    expect([nextIncarnationCounter(found), found.hasWal]).toEqual([4, true])
  })

  it('keeps its ids but drops its bootstrap ranges after a rejoin', () => {
    const rejoined = { ...member, token: 'new', hasWal: false, bootstrap: { ...member.bootstrap, ranges: [] } }
    expect(withRejoin(fresh, { token: 'new', mark: 6 as IncarnationId })).toEqual({
      ...fresh,
      token: 'new',
      rejoins: [6],
    })
    expect(withRejoin(member, { token: 'new', mark: 6 as IncarnationId })).toEqual({ ...rejoined, rejoins: [5, 6] })
  })

  it('is rejected if any byte is changed or missing, and the file is left untouched', async () => {
    const files = memoryFiles()
    await writeIdentity(files, member)
    const good = (await files.read('node.json'))!
    for (let at = 0; at < good.length; at += 1) {
      const bytes = good.slice()
      bytes[at]! ^= 0x04
      files.put('node.json', bytes)
      const found = await readIdentity(files).catch((error: Error) => error)
      // A flip that only changes whitespace is harmless.
      if (!(found instanceof Error)) expect(found, `at ${at}`).toEqual(member)
      else expect(found.message, `at ${at}`).toMatch(/^node\.json in the data directory is corrupt/)
      expect(files.contents('node.json')).toEqual(bytes)
      if (at >= good.length - 1) continue
      files.put('node.json', good.subarray(0, at))
      await expect(readIdentity(files), `cut at ${at}`).rejects.toMatchObject({ code: 'FAILED_PRECONDITION' })
    }
  })

  it('is rejected if its format is newer, with both versions in the error', async () => {
    const files = memoryFiles()
    await files.replace('node.json', new Uint8Array(Buffer.from('{ "format": 5 }')))
    await expect(readIdentity(files)).rejects.toThrow(
      'it has format 5, but this version of Holdfast reads only format 4',
    )
  })
})
