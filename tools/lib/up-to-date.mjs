import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const OUTPUT = /\/(dist|generated)\//
const IGNORED = /^\.|^node_modules$|^test-report-|\.md$/

/** Calls `build`, unless no source and no output has changed since it last succeeded. `stamp` names its file in dist. */
export async function unlessUpToDate(root, stamp, build) {
  const stampFile = join(root, 'dist', stamp)
  const { sources, outputs } = fingerprintsOf(root)
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === sources + outputs) return
  await build()
  // The sources count as they were before, so that an edit during the build causes another one.
  writeFileSync(stampFile, sources + fingerprintsOf(root).outputs)
}

function fingerprintsOf(root) {
  const sources = createHash('sha256')
  const outputs = createHash('sha256')
  for (const path of filesIn(root, '')) {
    const stats = statSync(root + path, { throwIfNoEntry: false })
    const hash = OUTPUT.test(path) ? outputs : sources
    hash.update(`${path} ${stats?.size} ${stats?.ctimeMs}\n`)
  }
  return { sources: sources.digest('hex'), outputs: outputs.digest('hex') }
}

function filesIn(root, folder) {
  return readdirSync(root + folder, { withFileTypes: true })
    .filter(({ name }) => !IGNORED.test(name))
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`
      return entry.isDirectory() ? filesIn(root, path) : [path]
    })
}
