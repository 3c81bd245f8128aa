import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { afterEach, expect, test } from 'vitest'
import { RANGE_VERSION } from '../../src/common/base/range-version.js'
import type { startNode } from '../../src/server/index.js'
import { Bench, eventually, refusal, serving, type TestNode } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

const root = fileURLToPath(new URL('../../../', import.meta.url))

/**
 * Replacements in the compiled code that create a newer program. It supports one more range version, in which every put
 * stores another word.
 */
const CHANGES = [
  {
    file: 'common/base/range-version.js',
    from: `RANGE_VERSION = ${RANGE_VERSION}`,
    to: `RANGE_VERSION = ${RANGE_VERSION + 1}`,
  },
  {
    file: 'store/kv/state-machine.js',
    from: 'return applyWrite(command, descriptor, batch);',
    to: `{
      const other = (write) => ({ ...write, codec: 'utf8', value: Buffer.from('another') });
      const writes = descriptor.range > 1 && this.#bookkeeping.rangeVersion > ${RANGE_VERSION} ? command.writes.map(other) : command.writes;
      return applyWrite({ ...command, writes }, descriptor, batch);
    }`,
  },
]

/** Creates the newer program next to the present one. */
async function nextProgram(folder: string): Promise<typeof startNode> {
  const program = join(folder, 'next')
  await mkdir(join(program, 'dist'), { recursive: true })
  await cp(join(root, 'dist', 'src'), join(program, 'dist', 'src'), { recursive: true })
  for (const name of ['package.json', 'proto', 'node_modules']) await symlink(join(root, name), join(program, name))
  for (const { file, from, to } of CHANGES) {
    const path = join(program, 'dist', 'src', file)
    const code = await readFile(path, 'utf8')
    expect(code).toContain(from)
    await writeFile(path, code.replace(from, to))
  }
  const { startNode: start } = await import(pathToFileURL(join(program, 'dist', 'src', 'server', 'index.js')).href)
  return start
}

test('nodes with two versions of the program store the same data; the newer format applies when all have the new one, and the old one is refused then', async () => {
  const now = (await bench.node()).program
  bench.nodes.pop()
  const nodes = await bench.cluster(3)
  const next = await nextProgram(await bench.folder())
  const db = await bench.connect(nodes)
  const restart = async (node: TestNode, program: typeof startNode): Promise<void> => {
    await node.stop()
    node.program = program
    await node.start()
    await serving(db, { nodes: 3, ranges: 2 })
  }
  /** The digests of the data range, when all replicas have applied the same entries. */
  const digests = () =>
    eventually(async () => {
      const states = (await db.cluster.status()).ranges[1]!.states
      const isLevel = states.length === 3 && new Set(states.map(({ applied }) => applied)).size === 1
      return isLevel ? new Set(states.map(({ digest }) => digest)) : null
    })

  await restart(nodes[0]!, next)
  await restart(nodes[1]!, next)
  await db.put('a', 'one')
  expect(await db.get('a')).toBe('one')
  expect((await digests()).size).toBe(1)

  await restart(nodes[2]!, next)
  await eventually(async () => {
    await db.put('a', 'two')
    return (await db.get('a')) === 'another'
  })
  expect((await digests()).size).toBe(1)

  await nodes[1]!.stop()
  nodes[1]!.program = now
  expect(await refusal(nodes[1]!.start())).toMatchObject({
    code: 'PERMISSION_DENIED',
    message: expect.stringContaining(
      `this binary supports up to ${RANGE_VERSION}: start a newer version on this node`,
    ),
  })
  nodes[1]!.program = next
  await nodes[1]!.start()
  await serving(db, { nodes: 3, ranges: 2 })
})
