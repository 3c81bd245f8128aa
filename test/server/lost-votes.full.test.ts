import { cp, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { rejoinNode } from '../../src/server/offline/rejoin.js'
import { CliProcess, runHoldfast } from '../cli/cli-process.js'
import { WAIT } from '../support/wait.js'
import { ignoreUnavailable, rejectionOf, ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const inside = (node: TestNode, ...path: string[]) => join(node.directory, ...path)
const rangeCount = async (node: TestNode) => {
  const db = await fixture.connect([node])
  return (await db.cluster.status()).ranges.length
}

/**
 * Waits until each of the node's initial replicas, whose replica id equals the node id, has been replaced by a new
 * voter that has caught up.
 */
const waitUntilReplaced = async (nodes: readonly TestNode[], node: number) => {
  const db = await fixture.connect(nodes)
  return vi.waitUntil(async () => {
    const { ranges } = (await db.cluster.status().catch(ignoreUnavailable)) ?? { ranges: [] }
    const isDone = ranges.every(({ members, states }) => {
      const own = members.filter((member) => member.node === node)
      const isNew = own.length === 1 && own[0]!.replica > nodes.length
      const isSettled = members.length === nodes.length && members.every(({ role }) => role === 'voter')
      const commit = Math.max(...states.map((state) => state.commit))
      return isNew && isSettled && states.some((state) => state.node === node && state.applied >= commit)
    })
    return ranges.length === 2 && isDone ? db : null
  }, WAIT)
}

describe('a data directory restored from an older copy', () => {
  test('is rejected, the node stops, and the suggested rejoin command brings it back', async () => {
    const nodes = await fixture.cluster(3)
    const old = nodes[2]!
    await old.stop()
    await cp(old.directory, `${old.directory}-copy`, { recursive: true })
    await old.start()
    await waitUntilServing(await fixture.connect(nodes), { nodes: 3, ranges: 2 })
    await old.stop()
    await rm(old.directory, { recursive: true })
    await rename(`${old.directory}-copy`, old.directory)

    // As a process: `holdfast start` must end with exit code 5.
    const child = new CliProcess([
      'start',
      '--data-dir',
      old.directory,
      '--listen',
      old.client,
      '--peer-listen',
      old.peer,
    ])
    fixture.onCleanup(() => child.stop('SIGKILL'))
    expect((await child.ended).code).toBe(5)
    expect(child.out).toContain('lets it rejoin: its old data is moved aside')
    await old.start()
    const { code, message } = await old.closed
    expect(code).toBe('FAILED_PRECONDITION')
    expect(message).toContain('node 3 was seen here in an incarnation that its data directory does not contain')
    expect(message).toContain(`\`holdfast node rejoin --data-dir ${old.directory}\``)
    await old.lines.find(/error: rejected by the cluster: .*node 3 was seen here/)
    await Promise.any(nodes.slice(0, 2).map(({ lines }) => lines.find(/warn: session from .*: node 3 was seen here/)))

    await old.stop()
    const { code: exit, out } = await runHoldfast('node', 'rejoin', '--data-dir', old.directory)
    expect([exit, out]).toEqual([
      0,
      expect.stringMatching(/^node 3 of cluster \w+ can be started again; .*moved to aside-1 in the data directory\n$/),
    ])
    expect((await readdir(inside(old, 'aside-1'))).sort()).toEqual(['node.json', 'state', 'wal'])
    await old.start()
    const db = await waitUntilReplaced(nodes, 3)
    await db.put('a', 1)
    expect(old.id).toBe(3)
  })
})

describe('a copy of a data directory that was made while its node ran', () => {
  test('is rejected, because its WAL ends before the position that its peers have seen', async () => {
    const nodes = await fixture.cluster(3)
    const old = nodes[2]!
    // Only the WAL and the identity of a running node can be copied consistently, so the state is left out.
    for (const name of ['FORMAT', 'node.json', 'peers.json', 'wal']) {
      // Temporary files are omitted, as they may be renamed while they are being copied.
      const filter = (path: string): boolean => !path.endsWith('.tmp')
      await cp(inside(old, name), join(`${old.directory}-copy`, name), { recursive: true, filter })
    }
    // With node 1 down, every write needs node 3. So node 2 sees acknowledgements from beyond the end of the copied
    // WAL.
    await nodes[0]!.stop()
    const db = await fixture.connect(nodes.slice(1))
    for (const value of [1, 2, 3]) await db.put('a', value, { timeout: 60_000 })
    await old.stop()
    await rm(old.directory, { recursive: true })
    await rename(`${old.directory}-copy`, old.directory)
    await old.start()
    const { code, message } = await old.closed
    expect(code).toBe('FAILED_PRECONDITION')
    expect(message).toMatch(
      /node 3 was seen here with a WAL that reached batch \d+, but its next start was recorded in batch \d+/,
    )
    expect(message).toContain(`\`holdfast node rejoin --data-dir ${old.directory}\``)
  })
})

describe('files that do not belong together', () => {
  test('the WAL of another directory is rejected, and nothing is changed', async () => {
    const [one] = await fixture.cluster(1)
    const two = await fixture.node()
    await two.start()
    await fixture.init(two)
    for (const node of [one!, two]) await node.stop()
    await rename(inside(one!, 'wal'), inside(one!, 'kept'))
    await cp(inside(two, 'wal'), inside(one!, 'wal'), { recursive: true })
    const { code, message } = await rejectionOf(one!.start())
    expect([code, message]).toEqual([
      'FAILED_PRECONDITION',
      expect.stringContaining('wal/ belongs to a different data directory than node.json'),
    ])
    expect(message).toContain('Restore the original files. No other node has a copy')
    await rm(inside(one!, 'wal'), { recursive: true })
    await rename(inside(one!, 'kept'), inside(one!, 'wal'))
    await one!.start()
    expect(await rangeCount(one!)).toBe(2)
  })

  test('a node.json older than the WAL is rejected, with the command to rejoin', async () => {
    const [, node] = await fixture.cluster(2)
    await node!.stop()
    const old = await readFile(inside(node!, 'node.json'))
    for (let i = 0; i < 2; i++) {
      await node!.start()
      await node!.stop()
    }
    const now = await readFile(inside(node!, 'node.json'))
    await writeFile(inside(node!, 'node.json'), old)
    const { code, message } = await rejectionOf(node!.start())
    expect([code, message]).toEqual([
      'FAILED_PRECONDITION',
      expect.stringContaining('node.json is older than wal/: it records 1 starts, the WAL records 3'),
    ])
    expect(message).toContain(
      `Restore the original files, or run \`holdfast node rejoin --data-dir ${node!.directory}\``,
    )
    await writeFile(inside(node!, 'node.json'), now)
    await node!.start()
  })

  test('a WAL from before a rejoin is rejected', async () => {
    const [, node] = await fixture.cluster(3)
    await node!.stop()
    const { backupDirectory } = await rejoinNode({ dataDir: node!.directory })
    await rename(inside(node!, backupDirectory!, 'wal'), inside(node!, 'wal'))
    const { message } = await rejectionOf(node!.start())
    expect(message).toContain('wal/ belongs to a different data directory than node.json, or was moved aside earlier')
  })

  test('two nodes with swapped directories are rejected, unless started with --moved', async () => {
    const nodes = await fixture.cluster(3)
    const db = await fixture.connect(nodes)
    await db.put('a', 1)
    const [, two, three] = nodes
    for (const node of [two!, three!]) await node.stop()
    await rename(two!.directory, `${two!.directory}-kept`)
    await rename(three!.directory, two!.directory)
    await rename(`${two!.directory}-kept`, three!.directory)
    const { code, message } = await rejectionOf(two!.start())
    expect([code, message]).toEqual([
      'FAILED_PRECONDITION',
      expect.stringContaining(`belongs to node 3 at ${three!.peer}, but was started at ${two!.peer}`),
    ])
    await Promise.all([two!.start({ moved: true }), three!.start({ moved: true })])
    expect([two!.id, three!.id]).toEqual([3, 2])
    await waitUntilServing(db, { nodes: 3, ranges: 2 })
    expect(await db.get('a')).toBe(1)
  })
})

/** Ways to corrupt the WAL of a stopped node so that it may lack votes. */
const walFaults: readonly (readonly [string, (node: TestNode) => Promise<void>, string])[] = [
  [
    'the WAL is missing',
    (node) => rm(inside(node, 'wal'), { recursive: true }),
    'wal/ is empty, but node.json says that a WAL was created',
  ],
  ['the WAL is an older copy', restoreOldWal, 'wal/ is an older copy: it records 1 starts, node.json records 2'],
  ['both tables of contents of a batch are corrupt', blankFirstBlocks, 'the WAL is corrupt: wal/'],
]

async function restoreOldWal(node: TestNode): Promise<void> {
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

describe('a node whose WAL may lack votes automatically rejoins without its replicas', () => {
  test.each(walFaults)('%s: its replicas are replaced under new ids', async (_, injectFault, reason) => {
    const nodes = await fixture.cluster(3)
    const [, , node] = nodes
    await (await fixture.connect(nodes)).put('a', 1)
    await node!.stop()
    await injectFault(node!)
    await node!.start()
    expect(await node!.lines.find(/may have forgotten votes/)).toContain(reason)
    expect((await readdir(inside(node!, 'aside-1'))).sort()).toEqual(expect.arrayContaining(['state']))
    const db = await waitUntilReplaced(nodes, 3)
    expect(await db.get('a')).toBe(1)
    // This also holds after a restart: the initial replicas must not be recreated under ids that have voted.
    await node!.stop()
    await node!.start()
    await waitUntilReplaced(nodes, 3)
    expect(node!.lines.count(/may have forgotten/)).toBe(1)
  })
})

describe('a node that holds the only replicas, and whose WAL may lack data', () => {
  test.each(walFaults)('does not start, and nothing is touched: %s', async (_, injectFault, reason) => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    await cp(node!.directory, `${node!.directory}-copy`, { recursive: true })
    await injectFault(node!)
    const before = await readdir(node!.directory, { recursive: true })
    const { code, message } = await rejectionOf(node!.start())
    expect(code).toBe('FAILED_PRECONDITION')
    expect(message).toContain('node 1 holds the only replicas of its cluster, and its WAL has lost')
    expect(message).toContain(reason)
    expect(message).not.toContain('rejoin')
    expect((await rejectionOf(rejoinNode({ dataDir: node!.directory }))).message).toContain('Nothing was moved aside')
    const after = await readdir(node!.directory, { recursive: true })
    // Each process that locks the directory creates new files in lock.db/.
    expect(before.filter((name) => !after.includes(name) && !/^(CLEAN$|lock\.db\/)/.test(name))).toEqual([])
    await rm(node!.directory, { recursive: true })
    await rename(`${node!.directory}-copy`, node!.directory)
    await node!.start()
    expect(await rangeCount(node!)).toBe(2)
  })
})

test('if FORMAT is corrupt and there are no other replicas, rejoin moves nothing, repairs it, and says that this may be enough', async () => {
  const [node] = await fixture.cluster(1)
  await node!.stop()
  await writeFile(inside(node!, 'FORMAT'), 'holdfast')
  const { message } = await rejectionOf(rejoinNode({ dataDir: node!.directory }))
  expect(message).toMatch(
    /Nothing was moved aside\. The file FORMAT was recreated: if that was the only problem, start the node/,
  )
  await node!.start()
  expect(await rangeCount(node!)).toBe(2)
})

describe('a lost disk', () => {
  test('the node gets its identity from a peer and rejoins', async () => {
    const nodes = await fixture.cluster(3)
    const [one, , lost] = nodes
    await (await fixture.connect(nodes)).put('a', 1)
    await lost!.stop()
    await rm(lost!.directory, { recursive: true })
    await rejoinNode({ dataDir: lost!.directory, from: { node: 3, join: one!.peer } })
    lost!.join = []
    await lost!.start()
    expect(lost!.id).toBe(3)
    const db = await waitUntilReplaced(nodes, 3)
    expect(await db.get('a')).toBe(1)
  })

  // Each test continues where the one before it ended.
  describe('rejoin', () => {
    const shared = new ServerFixture()
    let one: TestNode
    let two: TestNode
    let empty: string
    beforeAll(async () => {
      const nodes = await shared.cluster(2)
      one = nodes[0]!
      two = nodes[1]!
      empty = join(await shared.folder(), 'empty')
    })
    afterAll(() => shared.clear())

    const rejoinError = async (from?: { node: number; join: string }, dataDir = empty) =>
      rejectionOf(rejoinNode({ dataDir, ...(from === undefined ? {} : { from }) }))

    test('rejects a directory that is in use', async () => {
      expect((await rejoinError(undefined, one.directory)).message).toContain('is in use by process')
    })

    test('rejects a missing directory, and does not create it', async () => {
      expect((await rejoinError()).message).toContain('does not exist')
      await expect(readdir(empty)).rejects.toThrow('ENOENT')
    })

    test('rejects a node that the cluster does not have', async () => {
      expect((await rejoinError({ node: 9, join: one.peer })).message).toMatch(/cluster \S+ has no node 9, only 1, 2/)
    })

    test('rejects a node that is running', async () => {
      expect((await rejoinError({ node: 1, join: one.peer })).message).toContain(`node 1 runs at ${one.peer}`)
      expect((await rejoinError({ node: 2, join: one.peer })).message).toContain(`node 2 runs at ${two.peer}`)
    })

    test('rejects an empty directory unless it is told which node to become', async () => {
      expect((await rejoinError()).message).toContain('belongs to no cluster')
    })

    test('rejects the directory of another node', async () => {
      await two.stop()
      const other = await rejoinError({ node: 1, join: one.peer }, two.directory)
      expect(other.message).toContain('belongs to node 2, not to node 1')
    })

    test('fails if it cannot reach the cluster', async () => {
      expect((await rejoinError({ node: 2, join: two.peer })).code).toBe('UNAVAILABLE')
    })

    test('does not turn the directory into that of a node by failing', async () => {
      expect(await readdir(empty)).not.toContain('node.json')
    })
  })

  const corruptions = [
    ['node.json is corrupt', 'node.json', '{}', 'node.json in the data directory is corrupt', true],
    ['FORMAT is corrupt', 'FORMAT', 'holdfast', 'the file FORMAT is corrupt', false],
    ['FORMAT is missing', 'FORMAT', null, 'it has no FORMAT file but contains', false],
  ] as const
  test.each(corruptions)(
    '%s: the error names a command that brings the node back',
    async (_, file, contents, expected, needsPeer) => {
      const nodes = await fixture.cluster(3)
      const [one, , node] = nodes
      await node!.stop()
      if (contents === null) await rm(inside(node!, file))
      else await writeFile(inside(node!, file), contents)
      const { message } = await rejectionOf(node!.start())
      expect(message).toContain(expected)
      const rejoinArgs = needsPeer ? `${node!.directory} --node 3 --join ${one!.peer}` : node!.directory
      expect(message).toContain(`run \`holdfast node rejoin --data-dir ${rejoinArgs}\``)
      const from = needsPeer ? { from: { node: 3, join: one!.peer } } : {}
      const { backupDirectory } = await rejoinNode({ dataDir: node!.directory, ...from })
      expect((await readdir(inside(node!, backupDirectory!))).sort()).toEqual(['node.json', 'state', 'wal'])
      await node!.start()
      expect(node!.id).toBe(3)
      await waitUntilReplaced(nodes, 3)
    },
  )
})
