import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

/** Folders whose files are compiled and run by tests. */
const EXAMPLE_FOLDERS = ['docs/snippets', 'examples', 'test/testing/example']
const examples = EXAMPLE_FOLDERS.flatMap((folder) =>
  [...filesUnder(folder, '.ts'), ...filesUnder(folder, '.tsx')].map((file) =>
    readFileSync(join(root, file), 'utf8').trim(),
  ),
)
const pages = [
  ...readdirSync(root).filter((name) => name.endsWith('.md')),
  'site/home.md',
  ...filesUnder('docs', '.md').filter((page) => !page.includes('api-reports')),
]

const unindent = (code: string) => code.replaceAll(/^ +/gm, '')

/** The anchors that GitHub derives from the headings of a page. */
function anchorsOf(page: string): string[] {
  const prose = readFileSync(join(root, page), 'utf8').replaceAll(/```[\s\S]*?```/g, '')
  return [...prose.matchAll(/^#+ (.*)/gm)].map(([, title]) =>
    title!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
}

describe('the documentation', () => {
  it('shows only TypeScript that is an excerpt of a tested example', () => {
    const blocks = pages.flatMap((page) =>
      [...readFileSync(join(root, page), 'utf8').matchAll(/```tsx?\n([\s\S]*?)```/g)].map(([, code]) => ({
        page,
        code: code!.trim(),
      })),
    )
    expect(blocks.length).toBeGreaterThan(3)
    expect(
      blocks.filter(({ code }) => !examples.some((example) => unindent(example).includes(unindent(code)))),
    ).toEqual([])
  })

  it.each(filesUnder('docs/reference/api-reports', '.md'))(
    '%s lists no public symbol without a docstring',
    (report) => {
      expect(readFileSync(join(root, report), 'utf8').match(/\(undocumented\)\n.*/g)).toBeNull()
    },
  )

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
          ([, file, anchor]) => !anchorsOf(file === undefined ? page : join(dirname(page), file)).includes(anchor!),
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
