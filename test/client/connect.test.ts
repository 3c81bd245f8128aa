import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import pino from 'pino'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createApp } from '../../src/app/index.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'

const lines: object[] = []
const logger = pino({ level: 'debug' }, { write: (line) => void lines.push(JSON.parse(line) as object) })
let cluster: LocalCluster
let address: string

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1, logger })
  address = cluster.endpoints[0]!
})
afterAll(() => cluster.stop())

it('accepts an address, a comma-separated list or an array, followed by options', async () => {
  for (const endpoints of [address, `127.0.0.1:1, ${address}`, [address]]) {
    await using db = await connect(endpoints, { codec: 'json', timeout: '1m' })
    await db.put('a', 1)
    expect(await db.getEntry('a')).toMatchObject({ value: 1, codec: 'json' })
  }
})

it('`await using` closes the client at the end of the block', async () => {
  let closed: Holdfast
  {
    await using db = await connect(address)
    closed = db
  }
  await expect(closed.get('a')).rejects.toMatchObject({ code: 'CANCELLED' })
})

it.each([
  [{ endpoints: 'a:1' }, 'endpoints were passed twice'],
  [{ deadlineMs: 5 }, /connect has no option "deadlineMs"; expected .*timeout/],
  [{ timeout: '5 seconds' }, 'timeout is "5 seconds"; expected a duration from 1ms to 10m'],
  [{ logger: { log() {} } }, 'expected an object with debug, info, warn and error methods'],
])('rejects the options %j', (options, message) => expect(connect(address, options as never)).rejects.toThrow(message))

it('clients, nodes and apps accept a pino logger', async () => {
  await using db = await connect(address, { logger, timeout: '1m' })
  await (await createApp(db, { name: 'shop', logger })).close()
  expect(lines).toContainEqual(expect.objectContaining({ msg: 'connected to a node', address }))
  expect(lines).toContainEqual(expect.objectContaining({ msg: 'serving', node: 1 }))
})

it('a program that only uses the client does not load LevelDB', async () => {
  const program = `
    import('${new URL('../../src/client/index.js', import.meta.url).href}').then(async ({ connect }) => {
      await (await connect('${address}', { timeout: '1m' })).close()
      console.log(Object.keys(require.cache).join())
    })`
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', program])
  expect(stdout).toContain('grpc-js')
  expect(stdout).not.toContain('classic-level')
})
