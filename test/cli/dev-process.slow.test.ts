import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { choosePorts } from '../../cli/dev/ports.js'
import type { ClusterStatus } from '../../src/client/index.js'
import { WAIT } from '../support/wait.js'
import { CliProcess, isAlive, runHoldfast } from './cli-process.js'

const STARTED = /Ctrl-C stops all nodes/

let folder = ''
let dev: CliProcess | null = null
let copy: CliProcess | null = null
let endpoint = ''

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-dev-process-'))
})
afterAll(async () => {
  await dev?.stop('SIGINT')
  await copy?.stop('SIGINT')
  rmSync(folder, { recursive: true })
})

const data = () => join(folder, 'cluster')

async function startDev(...argv: readonly string[]): Promise<CliProcess> {
  dev = new CliProcess(['dev', '--data-dir', data(), ...argv])
  await dev.until(STARTED)
  endpoint = /-e (127\.0\.0\.1:\d+)/.exec(dev.out)![1]!
  return dev
}

const at = (...argv: readonly string[]) => runHoldfast(...argv, '-e', endpoint, '--timeout', '20000')

async function status(): Promise<ClusterStatus> {
  return JSON.parse((await at('status', '--json')).out) as ClusterStatus
}

/**
 * Polls until `up` nodes are up and every range has a leader. A single status is not reliable: a slow disk can cause an
 * election at any time, and a busy node is reported as down.
 */
function statusOf(up: number): Promise<ClusterStatus> {
  return vi.waitFor(async () => {
    const now = await status()
    expect(now.ranges.map(({ leader }) => leader)).not.toContain(null)
    expect(now.nodes.filter((node) => node.up)).toHaveLength(up)
    return now
  }, WAIT)
}

/** One cluster for all tests: each one continues where the previous one ended. */
describe('holdfast dev', () => {
  it('starts three processes, waits until they have caught up, and lists them', async () => {
    const { out } = await startDev('--port', '0')
    const { nodes, ranges } = await statusOf(3)
    expect(new Set(nodes.map((node) => node.pid)).size).toBe(3)
    expect(ranges.every((range) => range.replicas.length === 3)).toBe(true)
    for (const node of nodes) expect(out).toMatch(new RegExp(`^${node.id} +${node.address} .* ${node.pid} +up `, 'm'))
  })

  it('prints five commands that work as printed', async () => {
    const commands = [...dev!.out.matchAll(/^ {2}npx --no-install holdfast (.*)$/gm)].map(([, command]) =>
      command!.split(' '),
    )
    expect(commands.map(([name]) => name)).toEqual(['put', 'get', 'scan', 'status', 'bench'])
    for (const command of commands.slice(0, 4))
      expect(await runHoldfast(...command, '--timeout', '20000')).toMatchObject({ code: 0 })
    expect((await runHoldfast(...commands[4]!, '--count', '200', '--timeout', '20000')).code).toBe(0)
  })

  it('writes a log for every node next to its data', () => {
    for (const number of [1, 2, 3]) {
      expect(readFileSync(join(data(), `node-${number}`, 'node.log'), 'utf8')).toContain('"msg":"listening"')
    }
  })

  it('rejects a second dev cluster in the same folder and names the first', async () => {
    const second = await runHoldfast('dev', '--data-dir', data())
    expect(second.code).toBe(5)
    expect(second.err).toContain(`${data()} is in use by process ${dev!.pid}`)
  })

  it('reports the new leader, restarts a killed node after two seconds, and reports that', async () => {
    // A leader that was just elected may not be reported yet, or may lead again after its restart. Then the message
    // does not mention leaders.
    await vi.waitUntil(async () => {
      const { nodes } = await statusOf(3)
      const victim = nodes.find((node) => node.leaders > 0)!
      process.kill(victim.pid, 'SIGKILL')
      await dev!.until(new RegExp(`node ${victim.id} died \\(SIGKILL\\): restarting it in 2 s`))
      await dev!.until(new RegExp(`node ${victim.id} is back \\(process (?!${victim.pid}\\))\\d+\\)`))
      return new RegExp(`range \\d+ is now led by node \\d \\(before: node ${victim.id}\\)`).test(dev!.out)
    }, WAIT)
    expect((await at('get', 'greeting')).out).toBe('hello\n')
    await statusOf(3)
  })

  it('stops all nodes on Ctrl-C and exits with 0', async () => {
    const pids = (await status()).nodes.map((node) => node.pid)
    const code = await dev!.stop('SIGINT')
    expect(code).toBe(0)
    expect(pids.filter(isAlive)).toEqual([])
    expect(dev!.out).toContain('stopped; the data is kept')
  })

  it('rejects a different number of nodes and says what to do', async () => {
    const { code, err } = await runHoldfast('dev', '--data-dir', data(), '--nodes', '5')
    expect(code).toBe(5)
    expect(err).toMatch(/has 3 nodes, not 5: omit --nodes to start it, add --reset/)
  })

  it('has the data after a restart, on the same ports', async () => {
    const before = endpoint
    await startDev('--no-restart')
    expect(endpoint).toBe(before)
    expect((await at('get', 'greeting')).out).toBe('hello\n')
  })

  it('does not restart a killed node with --no-restart, and continues to serve', async () => {
    const [first, second] = (await statusOf(3)).nodes
    process.kill(second!.pid, 'SIGKILL')
    await dev!.until(new RegExp(`node ${second!.id} died \\(SIGKILL\\): not restarted`))
    expect((await at('put', 'without', 'one')).code).toBe(0)
    expect(isAlive(first!.pid)).toBe(true)
  })

  it('its nodes end when it is killed', async () => {
    const pids = (await statusOf(2)).nodes.filter((node) => node.up).map((node) => node.pid)
    await dev!.stop('SIGKILL')
    await expect.poll(() => pids.filter(isAlive)).toEqual([])
  })

  it('splits the data into the requested ranges when there is some, and reports that', async () => {
    const running = await startDev('--ranges', '4')
    const file = join(folder, 'rows.jsonl')
    const rows = Array.from({ length: 2_000 }, (_, index) => JSON.stringify({ key: ['row', index], value: index }))
    writeFileSync(file, rows.join('\n'))
    expect((await at('import', file)).code).toBe(0)
    await running.until(/the data was split into 4 ranges/)
    await expect.poll(async () => (await status()).ranges).toHaveLength(5)
    const exported = await at('export', '--key-type', 'tuple')
    expect(exported.out.trim().split('\n')).toHaveLength(2_000)
  })

  it('deletes everything with --reset, and prints what', async () => {
    await dev!.stop('SIGTERM')
    const running = await startDev('--reset', '--port', '0', '--nodes', '1')
    expect(running.out).toContain(`removed ${join(data(), 'node-3')}`)
    expect((await at('get', 'greeting')).code).toBe(1)
    expect((await status()).nodes).toHaveLength(1)
  })

  it('starts a copy of the folder at other ports, as a separate cluster', async () => {
    expect((await at('put', 'greeting', 'first')).code).toBe(0)
    await dev!.stop('SIGTERM')
    const folderOfCopy = join(folder, 'copy')
    cpSync(data(), folderOfCopy, { recursive: true })
    await startDev()
    const conflict = await runHoldfast('dev', '--data-dir', folderOfCopy)
    expect(conflict.err).toContain('in use by another process: choose others with --port N')
    const running = await vi
      .waitUntil(async () => {
        const [node] = await choosePorts({ nodes: 1, port: 0 })
        copy = new CliProcess(['dev', '--data-dir', folderOfCopy, '--port', String(node!.port)])
        // Another process may use a port next to it.
        return copy
          .until(STARTED)
          .catch((error: Error) => (error.message.includes('in use by another') ? null : Promise.reject(error)))
      }, WAIT)
      .then(() => copy!)
    const atCopy = ['-e', /-e (127\.0\.0\.1:\d+)/.exec(running.out)![1]!, '--timeout', '20000']
    expect((await runHoldfast('get', 'greeting', ...atCopy)).out).toBe('first\n')
    expect((await runHoldfast('put', 'greeting', 'second', ...atCopy)).code).toBe(0)
    expect((await at('get', 'greeting')).out).toBe('first\n')
    expect(await running.stop('SIGINT')).toBe(0)
  })
})
