#!/usr/bin/env node
// The `holdfast` executable. It is checked in rather than built, because npx caches a package whose executable is
// missing and would not find it after the first build.
import './check-node.mjs'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const program = new URL('../dist/holdfast/main.js', import.meta.url)
if (existsSync(program)) await import(program.href)
else {
  const folder = dirname(dirname(fileURLToPath(import.meta.url)))
  const next = existsSync(join(folder, 'tools', 'run.mjs'))
    ? `run "npm start" in ${folder}, which builds it and starts a cluster, or "npm run build"`
    : `it was packed or installed from git with scripts turned off; delete ${folder}, and repeat that with --ignore-scripts=false`
  console.error(`error: holdfast is not built yet: ${next}`)
  process.exitCode = 2
}
