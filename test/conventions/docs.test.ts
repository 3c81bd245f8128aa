import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

/** Folders whose files are compiled and run by tests. */
const SHOWN = ['examples', 'test/testing/example']
const examples = SHOWN.flatMap((folder) =>
  filesUnder(folder, '.ts').map((file) => readFileSync(join(root, file), 'utf8').trim()),
)
const pages = [
  ...readdirSync(root).filter((name) => name.endsWith('.md')),
  ...filesUnder('docs', '.md').filter((page) => !page.includes('api-reports')),
]

describe('the documentation', () => {
  it('contains only TypeScript that is identical to a whole example', () => {
    const blocks = pages.flatMap((page) =>
      [...readFileSync(join(root, page), 'utf8').matchAll(/```ts\n([\s\S]*?)```/g)].map(([, code]) => ({
        page,
        code: code!.trim(),
      })),
    )
    expect(blocks.length).toBeGreaterThan(3)
    expect(blocks.filter(({ code }) => !examples.includes(code))).toEqual([])
  })

  it('also in the comments of the sources is a part of an example, apart from its indentation', () => {
    const withoutIndentation = (code: string) => code.replaceAll(/^ +/gm, '')
    const shown = examples.map(withoutIndentation)
    const blocks = filesUnder('src', '.ts').flatMap((file) =>
      [...readFileSync(join(root, file), 'utf8').matchAll(/\* ```ts\n([\s\S]*?) \* ```/g)].map(([, lines]) => ({
        file,
        code: withoutIndentation(lines!.replaceAll(/^ \* ?/gm, '')).trim(),
      })),
    )
    expect(blocks.length).toBeGreaterThan(2)
    expect(blocks.filter(({ code }) => !shown.some((example) => example.includes(code)))).toEqual([])
  })

  it('has no links to missing files', () => {
    const broken = pages.flatMap((page) =>
      [...readFileSync(join(root, page), 'utf8').matchAll(/\]\((?!https?:)([^)#]+)/g)]
        .map(([, target]) => join(dirname(page), target!))
        .filter((target) => !existsSync(join(root, target)))
        .map((target) => `${page} names ${target}`),
    )
    expect(broken).toEqual([])
  })

  it('names no missing files or folders of the project', () => {
    const named = pages.flatMap((page) =>
      [
        ...readFileSync(join(root, page), 'utf8').matchAll(
          /`((?:src|test|cli|deploy|bench|examples|jepsen-like-tests)\/[\w./-]*)`/g,
        ),
      ].map(([, path]) => ({ page, path: path! })),
    )
    expect(named.length).toBeGreaterThan(20)
    expect(named.filter(({ path }) => !existsSync(join(root, path)))).toEqual([])
  })
})
