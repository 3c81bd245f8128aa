import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { protoFolder } from '../../src/common/grpc/declared-permissions.js'
import { root } from '../conventions/project.js'
import { ServerFixture } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const python = [process.env.HOLDFAST_PYTHON, 'python3', '/usr/bin/python3'].find(
  (candidate) => candidate && spawnSync(candidate, ['-c', 'import grpc, google.protobuf']).status === 0,
)
const plugin = ['/usr/bin/grpc_python_plugin', '/usr/local/bin/grpc_python_plugin'].find((path) => existsSync(path))
const canRun = python !== undefined && plugin !== undefined && spawnSync('protoc', ['--version']).status === 0

/** Resolves with standard output; rejects with the error output. */
async function run(program: string, args: readonly string[], env = {}): Promise<string> {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, ...env } })
  let [out, err] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    out += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    err += text
  })
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`${program} ${args.join(' ')} ended with ${code}: ${err}`)
  return out
}

/** Resolves with the folder of the stubs. */
async function generateStubs(): Promise<string> {
  const stubs = await fixture.folder()
  const outputs = [`--python_out=${stubs}`, `--grpc_python_out=${stubs}`, `--plugin=protoc-gen-grpc_python=${plugin}`]
  await run('protoc', [`-I${protoFolder}`, ...outputs, join(protoFolder, 'holdfast', 'v1', 'holdfast.proto')])
  return stubs
}

test.skipIf(!canRun)(
  'a Python program with stubs made from proto/ is served by any node (needs python3-grpcio, protobuf-compiler, protobuf-compiler-grpc)',
  async () => {
    expect({ python, plugin, canRun }).toMatchObject({ canRun: true })
    const nodes = await fixture.cluster(3)
    const stubs = await generateStubs()
    for (const [i, node] of nodes.entries()) {
      const client = join(root, 'test', 'server', 'python', 'client.py')
      expect(await run(python!, [client, stubs, node.client, `python-${i}`])).toBe('OK\n')
    }
  },
)

const EXAMPLE_FOLDER = join(root, 'docs', 'snippets', 'python')
const [, documentedUsage] = /```python\n(.*?)```/s.exec(readFileSync(join(root, 'proto', 'README.md'), 'utf8'))!

test.skipIf(!canRun)(
  'the documented Python client reads 5 MB at once, and survives a frozen and a dead node (needs the same packages)',
  async () => {
    const env = { PYTHONPATH: `${await generateStubs()}:${EXAMPLE_FOLDER}`, PYTHONDONTWRITEBYTECODE: '1' }
    const cluster = await ProcessCluster.start({ onCreated: (created) => fixture.onCleanup(() => created.stop()) })
    const usage = documentedUsage!.replace(/connect\(.*\)/, `connect(${JSON.stringify(cluster.endpoints)})`)
    expect(await run(python!, ['-c', usage], env)).toBe(`b'"hello"'\n`)
    const driver = join(root, 'test', 'server', 'python', 'failover.py')
    const pids = cluster.nodes.map(({ pid }) => pid)
    expect(await run(python!, [driver, cluster.endpoints.join(), pids.join()], env)).toBe('OK\n')
  },
)
