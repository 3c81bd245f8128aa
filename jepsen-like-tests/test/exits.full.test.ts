import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { WAIT } from '../../test/support/wait.js'
import { type ExitStatus, unexpectedExit } from '../cluster/exits.js'
import { NodeProcess } from '../cluster/processes.js'
import { expectedErrors } from '../nemeses/expected-errors.js'
import { processNemeses } from '../nemeses/processes.js'
import type { NemesisContext } from '../nemeses/types.js'

const ERROR = (msg: string, more: object = {}): string => JSON.stringify({ level: 'error', msg, ...more })

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-exits-'))
})
afterEach(() => rm(directory, { recursive: true }))

/** Creates a node that runs a shell script instead of Holdfast. */
function scriptedNode(script: string): NodeProcess {
  const place = { listen: '127.0.0.1:1', peerListen: '127.0.0.1:2', http: '127.0.0.1:3' }
  return new NodeProcess({
    addresses: { ...place, wrapper: ['sh', '-c', script, 'node'] },
    directory,
    logFile: join(directory, 'log'),
    join: [],
  })
}

async function waitForOutput(node: NodeProcess, text: string): Promise<void> {
  await vi.waitFor(async () => expect(await node.lastLines(1)).toEqual([text]), WAIT)
}

async function waitForExit(node: NodeProcess): Promise<void> {
  await vi.waitFor(() => expect(node.isUp).toBe(false), WAIT)
}

/** A script that prints "up", waits, and runs `onSigterm` when it receives SIGTERM. */
const listening = (onSigterm: string): string => `trap '${onSigterm}' TERM; echo up; while :; do sleep 0.02; done`

describe('an unexpected exit', () => {
  it('is recorded even if the process is killed or restarted afterwards', async () => {
    const node = scriptedNode('echo "applied index decreased"; exit 70')
    node.start()
    await waitForExit(node)
    const context = { cluster: { nodes: [node] }, random: () => 0 } as unknown as NemesisContext
    for (const name of ['kill-one', 'kill-all', 'pause-one'])
      expect(await processNemeses.find((nemesis) => nemesis.name === name)!.inject(context), name).toBe(null)
    await node.kill('SIGKILL')
    node.start()
    expect(node.unexpectedExits.map(({ description }) => description)).toEqual([
      'exited unexpectedly: code 70: applied index decreased',
    ])
    await waitForExit(node)
  })

  it('includes a non-zero exit code after SIGTERM, but not a requested SIGKILL', async () => {
    const node = scriptedNode(listening('echo "drain failed"; exit 70'))
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      node.start()
      await waitForOutput(node, 'up')
      await node.kill(signal)
    }
    expect(node.unexpectedExits.map(({ description }) => description)).toEqual([
      'did not exit cleanly after SIGTERM: code 70: drain failed',
    ])
    const graceful = scriptedNode(listening('exit 0'))
    graceful.start()
    await waitForOutput(graceful, 'up')
    await graceful.kill('SIGTERM')
    expect(graceful.unexpectedExits).toEqual([])
  })
})

describe('the reason for an exit', () => {
  const killed: ExitStatus = { code: null, signal: 'SIGKILL' }

  async function exitReason(
    lines: readonly string[],
    exitStatus: ExitStatus,
    sentSignal: 'SIGKILL' | 'SIGTERM' | null = null,
  ) {
    const earlier = `${ERROR('of the process before')}\n`
    const logFile = join(directory, 'log')
    await writeFile(logFile, [earlier, ...lines.map((line) => `${line}\n`)].join(''))
    return unexpectedExit(exitStatus, { sentSignal, logFile, fromByte: earlier.length })?.reason ?? null
  }

  it('is the last error of this process, without its details', async () => {
    const lines = [ERROR('first'), ERROR('did not start: no', { code: 'DISK_FULL', cause: 'Error: EIO' }), 'error: no']
    expect(await exitReason(lines, { code: 3, signal: null })).toBe('did not start: no (DISK_FULL)')
    expect(await exitReason(['{"level":"info","msg":"ready"}'], killed)).toBe('{"level":"info","msg":"ready"}')
    expect(await exitReason([], killed)).toBe('SIGKILL')
  })

  it('is the signal or exit code if the process crashed', async () => {
    for (const signal of ['SIGABRT', 'SIGBUS', 'SIGSEGV'] as const)
      expect(await exitReason([ERROR('EIO')], { code: null, signal })).toBe(signal)
    expect(await exitReason([ERROR('EIO')], { code: 134, signal: null })).toBe('code 134')
    expect(await exitReason([ERROR('EIO')], { code: 0, signal: null })).toBe('code 0')
  })

  it('is not needed if SIGTERM came before the process handled signals', async () => {
    const exitStatus: ExitStatus = { code: null, signal: 'SIGTERM' }
    expect(await exitReason([], exitStatus, 'SIGTERM')).toBe(null)
    expect(await exitReason(['{"level":"info","msg":"ready"}'], exitStatus, 'SIGTERM')).toBe('SIGTERM')
  })
})

describe('fatal errors match only the faults that can cause them', () => {
  const { eio, full, lost, corruption } = expectedErrors
  it.each<[string, RegExp[]]>([
    ['fatal: cannot write the WAL segment wal/0000000002.seg: EIO: i/o error, fdatasync', [eio, lost]],
    ['did not start: cannot write to wal/0000000002.seg: EIO: i/o error, fdatasync (INTERNAL)', [eio, lost]],
    ['fatal: writing to the state database failed: IO error: x/000003.log: Input/output error', [eio, lost]],
    ['did not start: Database failed to open', [eio, lost, corruption]],
    ['fatal: cannot write the WAL segment wal/0000000002.seg: no space is left on the device (ENOSPC)', [lost]],
    [
      'did not start: no space is left on the device of the data directory x. Free some space (DISK_FULL)',
      [lost, full],
    ],
    [
      'did not start: the data directory x cannot be used: the file FORMAT is corrupt: found "h" (FAILED_PRECONDITION)',
      [corruption],
    ],
    ['rejected by the cluster: node 2 was seen here. `holdfast node rejoin --data-dir x` lets it rejoin', [corruption]],
    ['fatal: the WAL is corrupt: wal/0000000002.seg at offset 4096 (entry 3 of range 2)', [corruption]],
    ['fatal: writing to the state database failed: Corruption: block checksum mismatch', [corruption]],
    ['SIGBUS', [corruption]],
    ['SIGABRT', []],
    ['fatal: internal error in the store', []],
    ['uncaught exception: this node is exiting', []],
    ['assertion failed: applied index decreased', []],
  ])('%s', (message, expected) => {
    expect([eio, lost, full, corruption].filter((each) => each.test(message))).toEqual(
      [eio, lost, full, corruption].filter((each) => expected.includes(each)),
    )
  })
})
