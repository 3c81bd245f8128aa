import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { canUsePidNamespace, PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'

const MODULE = JSON.stringify(new URL('../../../src/common/process/kill-process.js', import.meta.url).href)
const KILL = `
  import { writeSync } from 'node:fs'
  import { killProcess } from ${MODULE}
  process.on('exit', () => writeSync(1, 'a handler ran'))
  setImmediate(() => writeSync(1, 'it went on'))
  writeSync(1, String(process.pid === 1))
  try { killProcess() } finally { writeSync(1, 'it came back') }`

/** A program whose worker thread calls `killProcess`, while its main thread runs `blocking`. */
const killInWorker = (blocking: string) => `
  import { execSync } from 'node:child_process'
  import { Worker } from 'node:worker_threads'
  new Worker(new URL(${JSON.stringify(`data:text/javascript,${encodeURIComponent(KILL)}`)}), { execArgv: [] })
  ${blocking}`

/** Runs a program. Returns its output, and whether a signal ended it. */
async function runAndKill(launcher: readonly string[], program = KILL): Promise<{ out: string; isKilled: boolean }> {
  const [file, ...args] = [...launcher, process.execPath, '--input-type=module', '--eval', program]
  const child = spawn(file!, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const [out, [code, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  return { out, isKilled: signal !== null || code > 128 }
}

test('killProcess ends the process immediately, without running more code', async () => {
  expect(await runAndKill([])).toEqual({ out: 'false', isKilled: true })
})

test.skipIf(!canUsePidNamespace)(
  'killProcess also ends PID 1 of a container, which ignores its own signals (needs root)',
  async () => {
    expect(await runAndKill(PID_NAMESPACE_PREFIX)).toEqual({ out: 'true', isKilled: true })
  },
)

test.skipIf(!canUsePidNamespace).each([
  ['an endless loop', 'for (;;);'],
  ['a system call', "execSync('sleep 600')"],
])('a worker thread ends PID 1 while the main thread is in %s (needs root)', async (_, blocking) => {
  expect(await runAndKill(PID_NAMESPACE_PREFIX, killInWorker(blocking))).toEqual({ out: 'true', isKilled: true })
})
