// Node.js is the oracle: a release must load the files of packages that its project loads.
import { execFile } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { realClock } from '../../../src/client/real-ports.js'
import { BundleCache } from '../../../src/platform/runner/node/bundle-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { releaseSourceOf } from '../../support/release-source.js'

const cache = new BundleCache({ clock: realClock })
afterAll(() => cache.close())

const run = async (...args: string[]) => (await promisify(execFile)(process.execPath, args)).stdout

function createProject(): ProjectFolder {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  project.write('package.json', JSON.stringify({ type: 'module' }))
  return project
}

async function releaseOf(project: ProjectFolder, file: string): Promise<string> {
  return (await cache.fetch(await releaseSourceOf(file, { cwd: project.path }), Promise.resolve())).file
}

it('chooses the file of each package as Node.js does', async () => {
  const manifests: Record<string, object> = {
    module: { exports: { module: './a.mjs', default: './b.mjs' } },
    'module-sync': { exports: { 'module-sync': './a.mjs', default: './b.mjs' } },
    'node-addons': { exports: { 'node-addons': './a.mjs', default: './b.mjs' } },
    browser: { exports: { browser: './a.mjs', node: './b.mjs' } },
    import: { exports: { require: './a.mjs', import: './b.mjs' } },
    development: { exports: { development: './a.mjs', production: './a.mjs', default: './b.mjs' } },
    'main-field': { module: './a.mjs', browser: './a.mjs', main: './b.mjs' },
    'module-field': { module: './a.mjs', type: 'module' },
  }
  const project = createProject()
  const names = Object.keys(manifests).map((name) => `has-${name}`)
  for (const [at, manifest] of Object.values(manifests).entries()) {
    project.write(`node_modules/${names[at]}/package.json`, JSON.stringify(manifest))
    for (const file of ['a.mjs', 'b.mjs', 'index.js'])
      project.write(`node_modules/${names[at]}/${file}`, `console.log('${names[at]}/${file}'); export {}`)
  }
  const file = project.write('app.mjs', names.map((name) => `import '${name}'\n`).join(''))
  const expected = await run(file)
  expect(expected.trim().split('\n')).toHaveLength(names.length)
  expect(await run(await releaseOf(project, file))).toBe(expected)
})

it("records spans with the release's copy of OpenTelemetry's API, if that is older than the runner's", async () => {
  const project = createProject()
  const api = join(project.path, 'node_modules/@opentelemetry/api')
  cpSync('node_modules/@opentelemetry/api', api, { recursive: true })
  const version = join(api, 'build/src/version.js')
  writeFileSync(version, readFileSync(version, 'utf8').replace(/'1\.\d+\.\d+'/, "'1.0.0'"))
  const file = project.write(
    'app.ts',
    `import { trace } from '@opentelemetry/api'
    const startSpan = (name: string) => {
      console.log('started', name)
      return trace.wrapSpanContext({ traceId: '1'.repeat(32), spanId: '1'.repeat(16), traceFlags: 1 })
    }
    trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }) })`,
  )
  const urlOf = (path: string) => JSON.stringify(pathToFileURL(resolve(path)).href)
  const host = `import { importApp } from ${urlOf('dist/src/app/process/import-app.js')}
    import { openTracer } from ${urlOf('dist/src/app/process/monitoring/opentelemetry.js')}
    await importApp(${urlOf(await releaseOf(project, file))})
    const tracer = await openTracer('shop')
    tracer.startSpan('add', { kind: 'SERVER' })`
  expect(await run('--input-type=module', '--eval', host)).toBe('started add\n')
})
