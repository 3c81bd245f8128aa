// Generates src/common/protocol/generated/ from proto/. The build calls `generate`; `node tools/lib/generate.mjs` runs
// it alone. proto/README.md describes the output.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'

/** Does nothing if neither the .proto files nor the generator have changed since the last run. */
export async function generate(root) {
  const protoFolder = join(root, 'proto')
  const output = join(root, 'src/common/protocol/generated')
  const stamp = join(output, 'inputs.sha256')
  const digest = hashInputs(protoFolder)
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === digest) return

  const buf = join(root, 'node_modules/@bufbuild/buf/bin/buf')
  const descriptorSet = execFileSync(process.execPath, [
    buf,
    'build',
    protoFolder,
    '--as-file-descriptor-set',
    '-o',
    '-',
  ])
  const { emitModules } = await import('./emit-codecs.mjs')
  const modules = emitModules(descriptorSet)
  rmSync(output, { recursive: true, force: true })
  mkdirSync(output)
  for (const { name, source } of modules) writeFileSync(join(output, name), source)
  writeFileSync(stamp, digest)
}

function hashInputs(protoFolder) {
  const hash = createHash('sha256').update(readFileSync(new URL('./emit-codecs.mjs', import.meta.url)))
  for (const name of readdirSync(protoFolder, { recursive: true }).sort()) {
    if (name.endsWith('.proto')) hash.update(name).update(readFileSync(join(protoFolder, name)))
  }
  return hash.digest('hex')
}

if (basename(process.argv[1] ?? '') === 'generate.mjs') await generate(join(import.meta.dirname, '../..'))
