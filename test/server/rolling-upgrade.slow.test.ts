import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { afterEach, expect, test, vi } from 'vitest'
import { RANGE_VERSION } from '../../src/common/base/range-version.js'
import type { startNode } from '../../src/server/index.js'
import { WAIT } from '../support/wait.js'
import { rejectionOf, ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const root = fileURLToPath(new URL('../../../', import.meta.url))

/**
 * Patches that turn the compiled code into a newer build. It supports one more range version, at which every put stores
 * the word "another".
 */
const PATCHES = [
  {
    file: 'common/base/range-version.js',
    from: `RANGE_VERSION = ${RANGE_VERSION}`,
    to: `RANGE_VERSION = ${RANGE_VERSION + 1}`,
  },
  {
    file: 'store/kv/state-machine.js',
    from: 'applyWriteWithLocks(command, context);',
    to: `(() => {
      const other = (write) => ({ ...write, codec: 'utf8', value: Buffer.from('another') });
      const writes = context.descriptor.range > 1 && this.#bookkeeping.rangeVersion > ${RANGE_VERSION} ? command.writes.map(other) : command.writes;
      return applyWriteWithLocks({ ...command, writes }, context);
    })();`,
  },
]

/** Creates the newer build in a folder, and returns its `startNode`. */
async function createNewerBuild(folder: string): Promise<typeof startNode> {
  const program = join(folder, 'next')
  await mkdir(join(program, 'dist'), { recursive: true })
  await cp(join(root, 'dist', 'src'), join(program, 'dist', 'src'), { recursive: true })
  for (const name of ['package.json', 'proto', 'node_modules']) await symlink(join(root, name), join(program, name))
  for (const { file, from, to } of PATCHES) {
    const path = join(program, 'dist', 'src', file)
    const code = await readFile(path, 'utf8')
    expect(code).toContain(from)
    await writeFile(path, code.replace(from, to))
  }
  const { startNode: start } = await import(pathToFileURL(join(program, 'dist', 'src', 'server', 'index.js')).href)
  return start
}

test('during a rolling upgrade, replicas stay identical; the new range version activates once it is finalized, and then the old build is rejected', async () => {
  const current = (await fixture.node()).program
  fixture.nodes.pop()
  const nodes = await fixture.cluster(3)
  const next = await createNewerBuild(await fixture.folder())
  const db = await fixture.connect(nodes)
  const restart = async (node: TestNode, program: typeof startNode): Promise<void> => {
    await node.stop()
    node.program = program
    await node.start()
    await waitUntilServing(db, { nodes: 3, ranges: 2 })
  }
  /** The digests of the data range, when all replicas have applied the same entries. */
  const digests = () =>
    vi.waitFor(async () => {
      const states = (await db.cluster.status()).ranges[1]!.states
      expect(states).toHaveLength(3)
      expect(new Set(states.map(({ applied }) => applied)).size).toBe(1)
      return new Set(states.map(({ digest }) => digest))
    }, WAIT)

  await restart(nodes[0]!, next)
  await restart(nodes[1]!, next)
  await db.put('a', 'one')
  expect(await db.get('a')).toBe('one')
  expect((await digests()).size).toBe(1)

  await restart(nodes[2]!, next)
  // The leader learns of the last node's new build only once that node has reconnected to it.
  await vi.waitUntil(
    () =>
      db.cluster.finalizeUpgrade().then(
        () => true,
        (error: Error) => {
          expect(error.message).toContain('still reconnecting')
          return false
        },
      ),
    WAIT,
  )
  await vi.waitUntil(async () => {
    await db.put('a', 'two')
    return (await db.get('a')) === 'another'
  }, WAIT)
  expect((await digests()).size).toBe(1)

  await nodes[1]!.stop()
  nodes[1]!.program = current
  expect(await rejectionOf(nodes[1]!.start())).toMatchObject({
    code: 'FAILED_PRECONDITION',
    message: expect.stringContaining(`this binary supports up to ${RANGE_VERSION}: start a newer version on this node`),
  })
  nodes[1]!.program = next
  await nodes[1]!.start()
  await waitUntilServing(db, { nodes: 3, ranges: 2 })
})
