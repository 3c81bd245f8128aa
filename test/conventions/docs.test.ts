import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { anchorsOf } from '../packages/links.js'
import { codeBlocksOf, pages, readText } from './pages.js'
import { filesUnder, root } from './project.js'

describe('the documentation', () => {
  it('shows only excerpts of tested files in its tutorials and recipes', () => {
    const blocks = pages
      .filter((page) => /(tutorial|recipes)\.md$/.test(page))
      .flatMap((page) => codeBlocksOf(readText(page)).map((block) => ({ page, ...block })))
    expect(blocks.length).toBeGreaterThan(3)
    expect(blocks.filter(({ excerptOf }) => excerptOf === undefined)).toEqual([])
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

  it('has no links to missing sections', () => {
    const broken = pages.flatMap((page) =>
      [...readFileSync(join(root, page), 'utf8').matchAll(/\]\((?!https?:)([^)#]+\.md)?#([^)]+)/g)]
        .filter(
          ([, file, anchor]) =>
            !anchorsOf(join(root, file === undefined ? page : join(dirname(page), file))).includes(anchor!),
        )
        .map(([, file = '', anchor]) => `${page} names ${file}#${anchor}`),
    )
    expect(broken).toEqual([])
  })

  it('has every page that a message, a comment or a deployment file names', () => {
    const files = [
      ...filesUnder('src', '.ts'),
      ...filesUnder('cli', '.ts'),
      ...filesUnder('proto', '.proto'),
      ...filesUnder('deploy', ''),
    ]
    const named = files.flatMap((file) => readFileSync(join(root, file), 'utf8').match(/\bdocs\/[\w/-]+\.md/g) ?? [])
    expect(named.length).toBeGreaterThan(10)
    expect(named.filter((page) => !existsSync(join(root, page)))).toEqual([])
  })

  it('lists every guide and reference page in its index', () => {
    const index = readFileSync(join(root, 'docs/README.md'), 'utf8')
    const expected = pages.filter((page) => /^docs\/(guides|reference)\/[^/]+$/.test(page))
    expect(expected.filter((page) => !index.includes(`](${page.slice('docs/'.length)})`))).toEqual([])
  })

  it('names no missing files or folders of the project', () => {
    const named = pages.flatMap((page) =>
      [
        ...readFileSync(join(root, page), 'utf8').matchAll(
          /`((?:src|test|cli|deploy|bench|docs|examples|jepsen-like-tests)\/[\w./-]*)`/g,
        ),
      ].map(([, path]) => ({ page, path: path! })),
    )
    expect(named.length).toBeGreaterThan(20)
    expect(named.filter(({ path }) => !existsSync(join(root, path)))).toEqual([])
  })
})
