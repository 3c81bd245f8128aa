import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Waits for the end of its input, which is when the process at the other end has ended for any reason. */
const REMOVE_AT_END = 'cat; exec rm -rf "$0"'

/**
 * Creates a new private directory within the system's temporary one. `remove` deletes it with its content. If this
 * process ends without calling that, as when a test runner stops after a timeout, the directory is deleted then.
 */
export async function makeTemporaryDirectory(prefix: string): Promise<{ path: string; remove(): Promise<void> }> {
  const path = await mkdtemp(join(tmpdir(), prefix))
  // In its own process group, so that Ctrl-C does not end it.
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
