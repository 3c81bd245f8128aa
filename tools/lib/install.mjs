import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { runOrExit } from './processes.mjs'

/**
 * Runs `npm ci`, unless a stamp file shows that this lock file is already installed for this Node version and platform.
 * This is not an npm pre-script, because a user's `ignore-scripts` setting would disable that.
 */
export async function install(root) {
  const stampFile = join(root, 'node_modules', '.holdfast-installed')
  const stamp = stampOf(root)
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp) return
  console.error('installing packages (npm ci)')
  const [command, ...npmArgs] = npm()
  await runOrExit(command, [...npmArgs, 'ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund'], {
    cwd: root,
  })
  writeFileSync(stampFile, stamp)
}

function stampOf(root) {
  const hash = createHash('sha256').update(readFileSync(join(root, 'package-lock.json')))
  return `${hash.digest('hex')} abi ${process.versions.modules} ${process.platform} ${process.arch}\n`
}

/** Returns the command for npm. Prefers the npm that started this process, because there may be none on the PATH. */
export function npm() {
  const path = process.env.npm_execpath
  return path !== undefined && basename(path) === 'npm-cli.js' ? [process.execPath, path] : ['npm']
}
