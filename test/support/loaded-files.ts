import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const PRELOAD = new URL('./print-loaded-files.js', import.meta.url).href

/** Runs Node.js with these arguments, and returns the paths of the JavaScript files that it has loaded. */
export async function filesLoadedBy(args: readonly string[], cwd?: string): Promise<string[]> {
  const { stderr } = await promisify(execFile)(process.execPath, ['--import', PRELOAD, ...args], { cwd })
  return [...stderr.matchAll(/^loaded (.*)$/gm)].map(([, url]) => fileURLToPath(url!))
}
