import { cp, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { rejoinNode } from '../../src/server/index.js'
import { runHoldfast, CliProcess } from '../cli/cli-process.js'
import { isFullVolume } from '../support/volume.js'
import { Bench, eventually, ifNobodyAnswers, refusal, serving, type TestNode } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

const inside = (node: TestNode, ...path: string[]) => join(node.directory, ...path)
const replicasOf = async (node: TestNode) => {
  const db = await bench.connect([node])
  return (await db.cluster.status()).ranges.length
}

/**
 * Waits until each initial replica on this node, which has the node's number as id, was replaced by a new voter that is
 * up to date, without other changes.
 */
const replaced = async (nodes: readonly TestNode[], node: number) => {
  const db = await bench.connect(nodes)
  return eventually(async () => {
    const { ranges } = (await db.cluster.status().catch(ifNobodyAnswers)) ?? { ranges: [] }
    const isDone = ranges.every(({ members, states }) => {
      const own = members.filter((member) => member.node === node)
      const isNew = own.length === 1 && own[0]!.replica > nodes.length
      const isSettled = members.length === nodes.length && members.every(({ role }) => role === 'voter')
      const commit = Math.max(...states.map((state) => state.commit))
      return isNew && isSettled && states.some((state) => state.node === node && state.applied >= commit)
    })
    return ranges.length === 2 && isDone ? db : null
  })
}

describe('a data directory restored from an older copy', () => {
  test('is refused by name on both sides, the node ends itself, and the suggested command brings it back', async () => {
    const nodes = await bench.cluster(3)
    const old = nodes[2]!
    await old.stop()
    await cp(old.directory, `${old.directory}-copy`, { recursive: true })
    await old.start()
    await serving(await bench.connect(nodes), { nodes: 3, ranges: 2 })
    await old.stop()
    await rm(old.directory, { recursive: true })
    await rename(`${old.directory}-copy`, old.directory)

    // As a process: `holdfast start` must end with exit code 5.
    const child = new CliProcess(['start', '--data-dir', old.directory, '--listen', old.client, '--peer-listen', old.peer])
    bench.atEnd(() => child.stop('SIGKILL'))
    expect((await child.ended).code).toBe(5)
    expect(child.out).toContain('lets it rejoin: its old data is moved aside')
    await old.start()
    const { code, message } = await old.ended
    expect(code).toBe('PERMISSION_DENIED')
    expect(message).toContain('node 3 was seen here in an incarnation that its data directory does not contain')
    expect(message).toContain(`\`holdfast node rejoin --data-dir ${old.directory}\``)
    await old.lines.find(/error: refused by the cluster: .*node 3 was seen here/)
    await Promise.any(nodes.slice(0, 2).map(({ lines }) => lines.find(/warn: session from .*: node 3 was seen here/)))

    await old.stop()
    const { code: exit, out } = await runHoldfast('node', 'rejoin', '--data-dir', old.directory)
    expect([exit, out]).toEqual([
      0,
      expect.stringMatching(/^node 3 of cluster \w+ can be started again; .*moved to aside-1 in the data directory\n$/),
    ])
    expect((await readdir(inside(old, 'aside-1'))).sort()).toEqual(['state', 'wal'])
    await old.start()
    const db = await replaced(nodes, 3)
    await db.put('a', 1)
    expect(old.id).toBe(3)
  })
})

describe('a copy of a data directory that was made while its node ran', () => {
  test('is refused later, as its log ends before what the other nodes know', async () => {
    const nodes = await bench.cluster(3)
    const old = nodes[2]!
    // While a node runs, only its log and its identity can be copied consistently. The state comes from the other
    // nodes.
    for (const name of ['FORMAT', 'node.json', 'peers.json', 'wal']) {
      // Temporary files are omitted, as they may be renamed while they are being copied.
      const filter = (path: string): boolean => !path.endsWith('.tmp')
      await cp(inside(old, name), join(`${old.directory}-copy`, name), { recursive: true, filter })
    }
    // With one node down each write needs both others. So node 3 acknowledges to the second one only what is after the
    // copied part of its log.
    await nodes[0]!.stop()
    const db = await bench.connect(nodes.slice(1))
    for (const value of [1, 2, 3]) await db.put('a', value, { timeout: 60_000 })
    await old.stop()
    await rm(old.directory, { recursive: true })
    await rename(`${old.directory}-copy`, old.directory)
    await old.start()
    const { code, message } = await old.ended
    expect(code).toBe('PERMISSION_DENIED')
    expect(message).toMatch(
      /node 3 was seen here with a WAL that reached batch \d+, but its next start was recorded in batch \d+/,
    )
    expect(message).toContain(`\`holdfast node rejoin --data-dir ${old.directory}\``)
  })
})

describe('files that do not belong together', () => {
  test('the log of another directory is refused, and nothing is changed', async () => {
    const [one] = await bench.cluster(1)
    const two = await bench.node()
    await two.start()
    await bench.init(two)
    for (const node of [one!, two]) await node.stop()
    await rename(inside(one!, 'wal'), inside(one!, 'kept'))
    await cp(inside(two, 'wal'), inside(one!, 'wal'), { recursive: true })
    const { code, message } = await refusal(one!.start())
    expect([code, message]).toEqual([
      'PERMISSION_DENIED',
      expect.stringContaining('wal/ belongs to a different data directory than node.json'),
    ])
    expect(message).toContain('Restore the original files. No other node has a copy')
    await rm(inside(one!, 'wal'), { recursive: true })
    await rename(inside(one!, 'kept'), inside(one!, 'wal'))
    await one!.start()
    expect(await replicasOf(one!)).toBe(2)
  })

  test('a node.json older than the log is refused, and the message contains the command', async () => {
    const [, node] = await bench.cluster(2)
    await node!.stop()
    const old = await readFile(inside(node!, 'node.json'))
    for (let i = 0; i < 2; i++) {
      await node!.start()
      await node!.stop()
    }
    const now = await readFile(inside(node!, 'node.json'))
    await writeFile(inside(node!, 'node.json'), old)
    const { code, message } = await refusal(node!.start())
    expect([code, message]).toEqual([
      'PERMISSION_DENIED',
      expect.stringContaining('node.json is older than wal/: it records 1 starts, the WAL records 3'),
    ])
    expect(message).toContain(`Restore the original files, or run \`holdfast node rejoin --data-dir ${node!.directory}\``)
    await writeFile(inside(node!, 'node.json'), now)
    await node!.start()
  })

  test('a log from before a rejoin is refused', async () => {
    const [, node] = await bench.cluster(2)
    await node!.stop()
    const { aside } = await rejoinNode({ dataDirectory: node!.directory })
    await rename(inside(node!, aside!, 'wal'), inside(node!, 'wal'))
    const { message } = await refusal(node!.start())
    expect(message).toContain('wal/ belongs to a different data directory than node.json, or was moved aside earlier')
  })

  test("two nodes with exchanged directories are refused, and work at each other's addresses if that is intended", async () => {
    const nodes = await bench.cluster(3)
    const db = await bench.connect(nodes)
    await db.put('a', 1)
    const [, two, three] = nodes
    for (const node of [two!, three!]) await node.stop()
    await rename(two!.directory, `${two!.directory}-kept`)
    await rename(three!.directory, two!.directory)
    await rename(`${two!.directory}-kept`, three!.directory)
    const { code, message } = await refusal(two!.start())
    expect([code, message]).toEqual([
      'PERMISSION_DENIED',
      expect.stringContaining(`belongs to node 3 at ${three!.peer}, but was started at ${two!.peer}`),
    ])
    await Promise.all([two!.start({ moved: true }), three!.start({ moved: true })])
    expect([two!.id, three!.id]).toEqual([3, 2])
    await serving(db, { nodes: 3, ranges: 2 })
    expect(await db.get('a')).toBe(1)
  })
})

/** Ways to damage the log of a stopped node so that it may lack votes. */
const harms: readonly (readonly [string, (node: TestNode) => Promise<void>, string])[] = [
  ['the log is gone', (node) => rm(inside(node, 'wal'), { recursive: true }), 'wal/ is empty, but node.json says that a WAL was created'],
  ['the log is an older copy', restoreOldLog, 'wal/ is an older copy: it records 1 starts, node.json records 2'],
  ['both tables of contents of a batch are damaged', blankFirstBlocks, 'the WAL is corrupt: wal/'],
]

async function restoreOldLog(node: TestNode): Promise<void> {
  await cp(inside(node, 'wal'), inside(node, 'old'), { recursive: true })
  await node.start()
  await node.stop()
  await rm(inside(node, 'wal'), { recursive: true })
  await rename(inside(node, 'old'), inside(node, 'wal'))
}

async function blankFirstBlocks(node: TestNode): Promise<void> {
  const [name] = (await readdir(inside(node, 'wal'))).sort()
  const file = await open(inside(node, 'wal', name!), 'r+')
  await file.write(Buffer.alloc(8 * 1024, 0xff), 0, 8 * 1024, 0)
  await file.close()
}

describe('a node whose log may lack votes starts without its replicas by itself', () => {
  test.each(isFullVolume ? harms : harms.slice(-1))(
    '%s: they come back under new ids, and the old ids are out',
    async (_, harm, why) => {
      const nodes = await bench.cluster(3)
      const [, , node] = nodes
      await (await bench.connect(nodes)).put('a', 1)
      await node!.stop()
      await harm(node!)
      await node!.start()
      expect(await node!.lines.find(/may have forgotten votes/)).toContain(why)
      expect((await readdir(inside(node!, 'aside-1'))).sort()).toEqual(expect.arrayContaining(['state']))
      const db = await replaced(nodes, 3)
      expect(await db.get('a')).toBe(1)
      // This also holds after a restart: the initial replicas must not be recreated under ids that have voted.
      await node!.stop()
      await node!.start()
      await replaced(nodes, 3)
      expect(node!.lines.count(/may have forgotten/)).toBe(1)
    },
  )
})

describe('a node with the only replicas of its cluster whose log may lack data', () => {
  test.each(isFullVolume ? harms : harms.slice(0, 1))(
    'does not start, and nothing is touched: %s',
    async (_, harm, why) => {
      const [node] = await bench.cluster(1)
      await node!.stop()
      await cp(node!.directory, `${node!.directory}-copy`, { recursive: true })
      await harm(node!)
      const there = await readdir(node!.directory, { recursive: true })
      const { code, message } = await refusal(node!.start())
      expect(code).toBe('PERMISSION_DENIED')
      expect(message).toContain('node 1 holds the only replicas of its cluster, and its WAL has lost')
      expect(message).toContain(why)
      expect(message).not.toContain('rejoin')
      expect((await refusal(rejoinNode({ dataDirectory: node!.directory }))).message).toContain(
        'Nothing was moved aside',
      )
      const left = await readdir(node!.directory, { recursive: true })
      // Each process that locks the directory creates new files in lock.db/.
      expect(there.filter((name) => !left.includes(name) && !/^(CLEAN$|lock\.db\/)/.test(name))).toEqual([])
      await rm(node!.directory, { recursive: true })
      await rename(`${node!.directory}-copy`, node!.directory)
      await node!.start()
      expect(await replicasOf(node!)).toBe(2)
    },
  )
})

test('if FORMAT is corrupt and there are no other replicas, rejoin moves nothing, repairs it, and says that this may be enough', async () => {
  const [node] = await bench.cluster(1)
  await node!.stop()
  await writeFile(inside(node!, 'FORMAT'), 'holdfast')
  const { message } = await refusal(rejoinNode({ dataDirectory: node!.directory }))
  expect(message).toMatch(
    /Nothing was moved aside\. The file FORMAT was written anew: if only that was missing, start the node/,
  )
  await node!.start()
  expect(await replicasOf(node!)).toBe(2)
})

describe('a lost disk', () => {
  test('the node returns with its identity, which another node tells it', async () => {
    const nodes = await bench.cluster(3)
    const [one, , lost] = nodes
    await (await bench.connect(nodes)).put('a', 1)
    await lost!.stop()
    await rm(lost!.directory, { recursive: true })
    await rejoinNode({ dataDirectory: lost!.directory, from: { node: 3, join: one!.peer } })
    lost!.join = []
    await lost!.start()
    expect(lost!.id).toBe(3)
    const db = await replaced(nodes, 3)
    expect(await db.get('a')).toBe(1)
  })

  test('rejoin is refused where it would be wrong', async () => {
    const [one, two] = await bench.cluster(2)
    const empty = join(await bench.folder(), 'empty')
    const said = async (from?: { node: number; join: string }, dataDirectory = empty) =>
      refusal(rejoinNode({ dataDirectory, ...(from === undefined ? {} : { from }) }))
    expect((await said(undefined, one!.directory)).message).toContain('is in use by process')
    expect((await said()).message).toContain('does not exist')
    await expect(readdir(empty)).rejects.toThrow('ENOENT')
    expect((await said({ node: 9, join: one!.peer })).message).toMatch(/cluster \S+ has no node 9, only 1, 2/)
    expect((await said({ node: 1, join: one!.peer })).message).toContain(`node 1 runs at ${one!.peer}`)
    expect((await said({ node: 2, join: one!.peer })).message).toContain(`node 2 runs at ${two!.peer}`)
    expect((await said()).message).toContain('belongs to no cluster')
    await two!.stop()
    const other = await said({ node: 1, join: one!.peer }, two!.directory)
    expect(other.message).toContain('belongs to node 2, not to node 1')
    expect((await said({ node: 2, join: two!.peer })).code).toBe('UNAVAILABLE')
    // The failed attempts must not turn the directory into that of a node.
    expect(await readdir(empty)).not.toContain('node.json')
  })

  const damages = [
    ['node.json damaged', 'node.json', '{}', 'node.json in the data directory is corrupt', true],
    ['FORMAT damaged', 'FORMAT', 'holdfast', 'the file FORMAT is corrupt', false],
    ['FORMAT gone', 'FORMAT', null, 'it has no FORMAT file but contains', false],
  ] as const
  test.each(isFullVolume ? damages : damages.slice(0, 1))(
    '%s: the refusal names the command, and it brings the node back',
    async (_, file, contents, expected, needsPeer) => {
      const nodes = await bench.cluster(3)
      const [one, , node] = nodes
      await node!.stop()
      if (contents === null) await rm(inside(node!, file))
      else await writeFile(inside(node!, file), contents)
      const { message } = await refusal(node!.start())
      expect(message).toContain(expected)
      const who = needsPeer ? `${node!.directory} --node 3 --join ${one!.peer}` : node!.directory
      expect(message).toContain(`run \`holdfast node rejoin --data-dir ${who}\``)
      const from = needsPeer ? { from: { node: 3, join: one!.peer } } : {}
      const { aside } = await rejoinNode({ dataDirectory: node!.directory, ...from })
      expect((await readdir(inside(node!, aside!))).sort()).toEqual(
        needsPeer ? ['node.json', 'state', 'wal'] : ['state', 'wal'],
      )
      await node!.start()
      expect(node!.id).toBe(3)
      await replaced(nodes, 3)
    },
  )
})
