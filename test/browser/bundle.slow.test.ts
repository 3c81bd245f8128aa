import { relative } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build, type Rolldown } from 'vite'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { root } from '../conventions/project.js'
import { ProjectFolder } from '../support/project-folder.js'

const APP = `
import { defineApp, expose, fn } from 'holdfast/app'
export default defineApp({ expose: [expose(fn('greet', () => 'the secret of the server'), { authorize: 'everybody' })] })`

const PAGE = `
import { connect } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import type config from './app.js'
Object.assign(window, { client: connect<typeof config>('/'), useView })`

/** The modules outside src/browser that the client shares with the server. */
const SHARED = [
  'dist/src/app/model/entity/patch/apply-edit.js',
  'dist/src/app/model/entity/patch/read-only.js',
  'dist/src/common/base/backoff.js',
  'dist/src/common/base/parse-duration.js',
]

const project = new ProjectFolder()
let chunks: Rolldown.OutputChunk[]

beforeAll(async () => {
  project.link('node_modules/holdfast', root)
  project.write('app.ts', APP)
  project.write('page.ts', PAGE)
  project.write('index.html', '<script type="module" src="./page.ts"></script>')
  const options = { write: false, modulePreload: false, rolldownOptions: { external: ['react'] } }
  const result = await build({ root: project.path, configFile: false, logLevel: 'silent', build: options })
  chunks = (result as Rolldown.RolldownOutput).output.filter((each) => each.type === 'chunk')
})
afterAll(() => project.remove())

it("Vite's build of a page with the client and the React hook has at most 10 KB when gzipped", () => {
  const code = chunks.map((chunk) => chunk.code).join()
  expect(code).toContain('/-/socket')
  expect(gzipSync(code).length).toBeLessThanOrEqual(10_000)
})

it("a page that imports the type of the app's configuration contains no code of the server", () => {
  const modules = chunks.flatMap(({ moduleIds }) => moduleIds).filter((id) => !/\/(page\.ts|index\.html)$/.test(id))
  const others = modules.map((id) => relative(root, id)).filter((path) => !path.startsWith('dist/src/browser/'))
  expect(others.sort()).toEqual(SHARED)
})

it.each([
  ['holdfast/app', "import { defineApp } from 'holdfast/app'; export default defineApp({ authenticate: () => 'key' })"],
  ['all of holdfast/app', "import * as app from 'holdfast/app'; export default app.defineApp({})"],
  ['holdfast', "import { connect } from 'holdfast'; export const db = connect({ password: 'key' })"],
  ['holdfast/tables', "import { table } from 'holdfast/tables'; export const users = table('users', {})"],
])('the build of a page fails if it imports a constant from a file that uses %s', async (_, code) => {
  project.write('server.ts', `${code}\nexport const SEATS = 40`)
  project.write('page.ts', "import { SEATS } from './server.js'; console.log(SEATS)")
  const built = build({ root: project.path, configFile: false, logLevel: 'silent', build: { write: false } })
  await expect(built).rejects.toThrow('a page imports server code')
})
