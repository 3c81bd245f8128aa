import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** A shell script that deletes the directory once its stdin closes, which also happens when this process dies. */
const REMOVE_AT_END = 'cat; exec rm -rf "$0"'

/**
 * Creates a private directory inside the system's temporary directory. It is deleted by `remove`, or else when this
 * process exits for any reason, such as a test runner's timeout.
 */
export async function makeTemporaryDirectory(prefix: string): Promise<{ path: string; remove(): Promise<void> }> {
  const path = await mkdtemp(join(tmpdir(), prefix))
  // The remover gets its own process group, so that Ctrl-C does not kill it.
  const remover = spawn('/bin/sh', ['-c', REMOVE_AT_END, path], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  await once(remover, 'spawn')
  remover.unref()
  const ended = once(remover, 'exit')
  return {
    path,
    async remove() {
      remover.ref()
      remover.stdin.end()
      const [code] = await ended
      if (code !== 0) throw new Error(`${path} could not be removed`)
    },
  }
}
