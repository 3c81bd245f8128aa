// Importing this module ends the process if its Node is too old. npm only warns about `engines`, and on an older Node
// a node or runner would start, but then lack what it relies on.
import { readFileSync } from 'node:fs'

const { engines } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
const oldest = engines.node.replace('>=', '')

if (process.versions.node.localeCompare(oldest, 'en', { numeric: true }) < 0) {
  const problem = `Holdfast needs Node ${oldest} or later, but ${process.execPath} is Node ${process.versions.node}`
  console.error(`error: ${problem}; install a later one, and put it first on the PATH`)
  process.exit(2)
}
