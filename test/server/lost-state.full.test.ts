import { randomBytes } from 'node:crypto'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { WAIT } from '../support/wait.js'
import { rejectionOf, ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const loseState = (node: TestNode) => rm(join(node.directory, 'state'), { recursive: true })

describe('a node whose state is lost', () => {
  test.each([
    ['its directory is missing', loseState, 'the state is lost: it does not contain sync marker'],
    [
      'its corruption record is unreadable',
      (node: TestNode) => writeFile(join(node.directory, 'state', 'CORRUPTION.json'), '{'),
      'the state is corrupt: CORRUPTION.json is unreadable',
    ],
  ])('reports it, keeps its replica ids, and gets its state from the others: %s', async (_, lose, reason) => {
    const expectedLine = `error: ${reason}`
    const nodes = await fixture.cluster(3)
    const [, , node] = nodes
    const db = await fixture.connect(nodes)
    await db.put('a', 1)
    const initialMembers = (await db.cluster.status()).ranges.map(({ members }) => members)
    await node!.stop()
    await lose(node!)
    await node!.start()
    await node!.lines.find(new RegExp(expectedLine))
    expect(node!.lines.count(/error: a replica has lost its state, a snapshot will replace it/)).toBe(2)
    await node!.lines.waitForCount(/info: snapshot installed/, 2)
    const { ranges } = await vi.waitFor(async () => {
      const status = await waitUntilServing(db, { nodes: 3, ranges: 2 })
      for (const { states } of status.ranges) {
        expect(states).toHaveLength(3)
        expect(new Set(states.map(({ digest }) => digest)).size).toBe(1)
      }
      return status
    }, WAIT)
    expect(ranges.map(({ members }) => members)).toEqual(initialMembers)
    // It is fetched only once: the next start finds it complete.
    await node!.stop()
    await node!.start()
    expect(node!.lines.count(new RegExp(expectedLine))).toBe(1)
    await nodes[0]!.stop()
    expect(await db.get('a')).toBe(1)
  })

  test('returns DATA_LOSS for keys that may be lost, and serves new writes, if it is the only node', async () => {
    const [node] = await fixture.cluster(1)
    const db = await fixture.connect([node!])
    await db.put('a', 1)
    await node!.stop()
    // The node can no longer tell which data is missing.
    await writeFile(join(node!.directory, 'state', 'CORRUPTION.json'), '{')
    await node!.start()
    const again = await fixture.connect([node!])
    expect((await rejectionOf(again.get('a'))).code).toBe('DATA_LOSS')
    await again.put('a', 2)
    expect(await again.get('a')).toBe(2)
    await node!.stop()
    await rm(join(node!.directory, 'state', 'CORRUPTION.json'))
    await node!.start()
    expect(await (await fixture.connect([node!])).get('b')).toBeUndefined()
  })

  test('returns DATA_LOSS after every restart, if it is the only node and all its data is corrupt', async () => {
    const [node] = await fixture.cluster(1)
    await (await fixture.connect([node!])).put('a', 1)
    await node!.stop()
    // The start has moved the content of LevelDB's log into a table.
    await node!.start()
    await node!.stop()
    const state = join(node!.directory, 'state')
    for (const name of await readdir(state)) {
      if (!name.endsWith('.ldb')) continue
      const table = await readFile(join(state, name))
      await writeFile(join(state, name), table.fill(0x55, 0, table.length >> 1))
    }
    for (let starts = 1; starts <= 3; starts++) {
      await node!.start()
      const db = await fixture.connect([node!])
      expect((await rejectionOf(db.get('a'))).code).toBe('DATA_LOSS')
      await node!.stop()
    }
  })

  test('returns UNAVAILABLE after every restart, if the state is gone and there is no other replica', async () => {
    const [node] = await fixture.cluster(1)
    await (await fixture.connect([node!])).put('a', 1)
    await node!.stop()
    await loseState(node!)
    for (let starts = 1; starts <= 2; starts++) {
      await node!.start()
      expect(node!.lines.count(/error: the state of a range is lost: it has no other replica to fetch it from/)).toBe(
        2 * starts,
      )
      const db = await fixture.connect([node!])
      const limits = { timeout: 500 }
      for (const call of [() => db.get('a', limits), () => db.put('a', 2, limits)]) {
        // The deadline may end the last attempt before its answer arrives, so the message of the node can be missing.
        const { message } = await vi.waitUntil(async () => {
          const error = await rejectionOf(call())
          return error.code === 'UNAVAILABLE' ? error : null
        }, WAIT)
        expect(message).toMatch(/the state of range \d+ is lost, and it has no other replica to fetch it from/)
      }
      await node!.stop()
    }
  })
})

test('three nodes that each have a different corrupt block repair each other without losing data', async () => {
  const nodes = await fixture.cluster(3)
  const db = await fixture.connect(nodes)
  const values = new Map(
    Array.from({ length: 200 }, (_, at) => [`key ${1_000 + at}`, randomBytes(300).toString('hex')]),
  )
  for (const [key, value] of values) await db.put(key, value)
  const all = async (act: (node: TestNode) => Promise<unknown>) => void (await Promise.all(nodes.map(act)))
  await all((node) => node.stop())
  // The start moves the content of LevelDB's log into a table.
  await all((node) => node.start())
  await all((node) => node.stop())
  for (const [at, { directory }] of nodes.entries()) {
    const state = join(directory, 'state')
    const tables = (await readdir(state)).filter((name) => name.endsWith('.ldb')).map((name) => join(state, name))
    const contents = await Promise.all(tables.map(async (path) => ({ path, bytes: await readFile(path) })))
    const { path, bytes } = contents.reduce((a, b) => (a.bytes.length > b.bytes.length ? a : b))
    const offset = Math.floor(bytes.length * (0.4 + at * 0.2))
    await writeFile(path, bytes.fill(0x55, offset, offset + 100))
  }
  await all((node) => node.start())
  const again = await fixture.connect(nodes)
  for (const [key, value] of values) expect(await again.get(key, { timeout: 60_000 })).toBe(value)
  for (const { lines } of nodes) {
    await lines.find(/info: state repaired/)
    expect(lines.count(/info: snapshot installed/)).toBe(0)
  }
})
