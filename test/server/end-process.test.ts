import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { canContain, contained } from '../support/contained.js'

/** The output of a process that ends itself, and whether it was ended by a signal. */
async function end(launcher: readonly string[]): Promise<{ out: string; isKilled: boolean }> {
  const module = new URL('../../src/common/process/end-process.js', import.meta.url).href
  const program = `
    import { writeSync } from 'node:fs'
    import { endProcess } from ${JSON.stringify(module)}
    process.on('exit', () => writeSync(1, 'a handler ran'))
    setImmediate(() => writeSync(1, 'it went on'))
    writeSync(1, String(process.pid === 1))
    try { endProcess() } finally { writeSync(1, 'it came back') }`
  const [file, ...args] = [...launcher, process.execPath, '--input-type=module', '--eval', program]
  const child = spawn(file!, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  const [out, [code, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  return { out, isKilled: signal !== null || code > 128 }
}

test('a process that must not continue ends immediately, without further output', async () => {
  expect(await end([])).toEqual({ out: 'false', isKilled: true })
})

test.skipIf(!canContain)(
  "this also works for process 1 of a container, which its own signals can't end (needs root)",
  async () => {
    expect(await end(contained)).toEqual({ out: 'true', isKilled: true })
  },
)
