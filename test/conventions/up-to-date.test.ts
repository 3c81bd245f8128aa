import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { root } from './project.js'

const { unlessUpToDate } = await import(pathToFileURL(join(root, 'tools/lib/up-to-date.mjs')).href)

let checkout: string
const write = (path: string, text: string) => writeFileSync(join(checkout, path), text)

beforeEach(() => {
  checkout = mkdtempSync(join(tmpdir(), 'holdfast-build-'))
  mkdirSync(join(checkout, 'dist'))
  write('a.ts', 'source')
})
afterEach(() => rmSync(checkout, { recursive: true }))

async function buildsAgain(): Promise<boolean> {
  const build = vi.fn()
  await unlessUpToDate(checkout, '.built', build)
  return build.mock.calls.length > 0
}

it.each([
  ['nothing', false, () => {}],
  ['a page of the docs', false, () => write('README.md', 'text')],
  ['an edited source', true, () => write('a.ts', 'edited source')],
  ['a new source', true, () => write('b.ts', 'source')],
  ['a deleted source', true, () => rmSync(join(checkout, 'a.ts'))],
  ['a deleted output', true, () => rmSync(join(checkout, 'dist/a.js'))],
])('after %s, a build is needed: %s', async (_, isNeeded, change) => {
  await unlessUpToDate(checkout, '.built', () => write('dist/a.js', 'output'))
  change()
  expect(await buildsAgain()).toBe(isNeeded)
})

it('repeats a build during which a source has changed', async () => {
  await unlessUpToDate(checkout, '.built', () => write('a.ts', 'edited source'))
  expect(await buildsAgain()).toBe(true)
})

it('repeats a build that has failed', async () => {
  await expect(unlessUpToDate(checkout, '.built', () => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
  expect(await buildsAgain()).toBe(true)
})
