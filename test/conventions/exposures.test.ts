import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { EXPOSING_APPS } from '../examples/access/apps.js'
import { filesUnder, root } from './project.js'

it('every example and snippet that exposes anything is listed in test/examples/access/apps.ts', () => {
  const exposing = ['docs/snippets', 'examples']
    .flatMap((folder) => ['.ts', '.tsx', '.js'].flatMap((ending) => filesUnder(folder, ending)))
    .filter((file) => !/\/(node_modules|\.holdfast)\//.test(file))
    .filter((file) => /\bexpose(List)?\(/.test(readFileSync(join(root, file), 'utf8')))
  expect(EXPOSING_APPS.map(({ file }) => file).sort()).toEqual(exposing.sort())
})
