import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { canUsePidNamespace, PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'

/** Runs a program that calls `killProcess`. Returns its output, and whether a signal ended it. */
async function runAndKill(launcher: readonly string[]): Promise<{ out: string; isKilled: boolean }> {
  const module = new URL('../../../src/common/process/kill-process.js', import.meta.url).href
  const program = `
    import { writeSync } from 'node:fs'
    import { killProcess } from ${JSON.stringify(module)}
    process.on('exit', () => writeSync(1, 'a handler ran'))
    setImmediate(() => writeSync(1, 'it went on'))
    writeSync(1, String(process.pid === 1))
    try { killProcess() } finally { writeSync(1, 'it came back') }`
  const [file, ...args] = [...launcher, process.execPath, '--input-type=module', '--eval', program]
  const child = spawn(file!, args, { stdio: ['ignore', 'pipe', 'ignore'] })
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
