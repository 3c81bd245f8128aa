import { createHash } from 'node:crypto'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { runOrExit } from './processes.mjs'

/**
 * Runs `npm ci`, unless a stamp file shows that this lock file is already installed for this Node version and platform.
 * This is not an npm pre-script, because a user's `ignore-scripts` setting would disable that.
 */
export async function install(root) {
  const stampFile = stampFileOf(root)
  const stamp = stampOf(root)
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp) return
  console.error('installing packages (npm ci)')
  const [command, ...npmArgs] = npm()
  await runOrExit(command, [...npmArgs, 'ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund'], {
    cwd: root,
  })
  writeFileSync(stampFile, stamp)
}

/** Records npm's own install in the checkout as complete, and returns whether it is: it may lack the development dependencies. */
export function adoptInstall(root) {
  const isComplete = existsSync(join(root, 'node_modules', 'typescript-native'))
  if (isComplete) writeFileSync(stampFileOf(root), stampOf(root))
  else rmSync(stampFileOf(root), { force: true })
  return isComplete
}

function stampFileOf(root) {
  return join(root, 'node_modules', '.holdfast-installed')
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
