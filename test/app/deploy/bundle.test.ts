import { execFileSync } from 'node:child_process'
import { afterAll, describe, expect, it } from 'vitest'
import { bundleApp } from '../../../src/app/deploy/bundle.js'
import { defineApp } from '../../../src/app/index.js'
import { ProjectFolder } from '../../support/project-folder.js'

const project = new ProjectFolder()
afterAll(() => project.remove())

project.write('node_modules/direct/index.js', "module.exports = require('./addon.node')")
project.write('node_modules/direct/addon.node', '\x7fELF')
project.write('node_modules/@scope/indirect/index.js', "module.exports = require('node-gyp-build')(__dirname)")
project.write('node_modules/optional/index.js', "try { require('absent') } catch {}\nmodule.exports = 'without it'")

async function bundle(source: string, external: string[] = []): Promise<string> {
  return Buffer.from((await bundleApp(project.write('app.ts', source), { external })).code).toString()
}

describe('bundling', () => {
  it.each([
    ['a syntax error', '\nconst a: = 1', /app\.ts:2:10/],
    ['a missing file', "import './gone.js'", /gone\.js/],
    ['a missing package', "import 'left-pad'", /app\.ts imports left-pad, which cannot be found: install it/],
    ['a native addon', "import 'direct'", /direct has a native addon: pass --external direct,/],
    ['an addon that is found at run time', "import '@scope/indirect'", /pass --external @scope\/indirect,/],
  ])('refuses %s', async (_, source, message) => {
    await expect(bundle(source)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message),
    })
  })

  it('supports CommonJS packages that use __dirname and __filename', async () => {
    project.write('node_modules/paths/index.js', "module.exports = require('path').relative(__dirname, __filename)")
    const file = project.write('out.mjs', await bundle("import name from 'paths'\nconsole.log(name)"))
    expect(execFileSync(process.execPath, [file], { encoding: 'utf8' })).toBe('out.mjs\n')
  })

  it('leaves out holdfast and external packages', async () => {
    const code = await bundle("export * from 'holdfast/app'\nexport * from 'direct'", ['direct'])
    expect(code).toMatch(/from "holdfast\/app".*from "direct"/s)
  })

  it('includes text files, dynamic imports, and packages whose optional dependency is missing', async () => {
    project.write('page.css', 'p { color: teal }')
    project.write('later.node.ts', "export const when: string = 'imported later'")
    const code = await bundle(`
      export { default as css } from './page.css?raw'
      export { default as optional } from 'optional'
      export const later = () => import('./later.node')`)
    for (const text of ['color: teal', 'imported later', 'without it']) expect(code).toContain(text)
  })
})

it.each([
  [{ minHosts: 3, maxHosts: 2 }, 'minHosts is 3; expected at most maxHosts'],
  [{ memoryMb: 64 }, 'memoryMb is 64; expected at least 128'],
  [{ idleTimeout: 5 }, 'idleTimeout is 5'],
  [{ http: '0.0.0.0:80' }, 'http'],
])('defineApp refuses %j', (config, message) => {
  expect(() => defineApp(config as object)).toThrow(message)
})
