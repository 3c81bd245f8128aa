import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { whyNoNamespaces } from '../../jepsen-like-tests/network/namespaces.js'
import { connect } from '../../src/client/index.js'
import { holdfast } from '../cli/cli-process.js'
import { tunnelTo } from '../server/grpc/slow-tunnel.js'
import { ServerFixture } from '../server/support.js'

const SILENT = '127.0.0.2'
const DROP_PACKETS = `ip link set lo up
nft 'table inet test { chain input { type filter hook input priority 0; ip daddr ${SILENT} drop; }; }'
exec "$@"`
/** The kernel gives up on a connection attempt only after two minutes. */
const EXIT_MS_MAX = 60_000

const fixture = new ServerFixture()
afterAll(() => fixture.clear())

/** Runs Node.js in a network namespace of its own, in which all packets to `SILENT` are dropped. */
function runNode(...args: string[]) {
  const command = ['--net', 'sh', '-ec', DROP_PACKETS, 'sh', process.execPath, ...args]
  const child = spawn('unshare', command, {
    env: { PATH: process.env.PATH },
    timeout: EXIT_MS_MAX,
    killSignal: 'SIGKILL',
  })
  return { child, exit: once(child, 'exit') }
}

function runScript(code: string) {
  const sdk = new URL('../../src/client/index.js', import.meta.url)
  return runNode('--input-type=module', '-e', `import { connect } from '${sdk}'\n${code}`)
}

describe.skipIf((await whyNoNamespaces()) !== null).concurrent('while a machine is silent', () => {
  it('a command exits', async () => {
    const { exit } = runNode(holdfast, 'get', 'a', '--endpoints', `${SILENT}:7400`, '--timeout', '300ms')
    expect(await exit).toEqual([3, null])
  })

  it('a script exits', async () => {
    const { exit } = runScript(`await connect('${SILENT}:7400', { timeout: 300 }).catch(() => {})`)
    expect(await exit).toEqual([0, null])
  })

  it('a node that has stopped exits', async () => {
    const flags = ['--data-dir', `${await fixture.folder()}/joining`, '--join', `${SILENT}:7500`]
    const { child, exit } = runNode(holdfast, 'start', ...flags)
    for await (const line of createInterface(child.stdout)) if (line.includes('waiting to join')) child.kill('SIGTERM')
    expect(await exit).toEqual([0, null])
  })
})

it('a call about users moves to another node once its own is found to be silent', async () => {
  const [node] = await fixture.cluster(1)
  const tunnel = await tunnelTo(Number(node!.client.split(':')[1]))
  const pumping = setInterval(() => void tunnel.pump(), 5)
  onTestFinished(() => clearInterval(pumping))
  await using db = await connect(tunnel.address, { timeout: '10m' })
  const { user } = await db.auth.whoAmI()
  clearInterval(pumping)
  const answer = db.auth.whoAmI()
  // The client has learned the node's own address, and this read connects to it.
  await db.get('a')
  expect(await answer).toMatchObject({ user })
})
