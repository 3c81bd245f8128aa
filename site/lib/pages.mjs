// Turns the repository's files into pages. Whatever a page links to is published too, so that a reader of the site
// never needs the repository.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { rewriteLinks } from './links.mjs'
import { PAGES, ROOT, readText, write } from './paths.mjs'
import { HOME, INDEX, isApiReport, isFolder, isImage, linkBetween, routeOf } from './routes.mjs'

/** Folders that users read or copy from. They are published whole, and a code span that names a file in them links to it. */
const BROWSABLE = ['examples', 'docs/snippets', 'deploy', 'proto']

/** The languages that the highlighter knows by another name than the file's extension. */
const LANGUAGES = { Dockerfile: 'docker', service: 'ini', timer: 'ini' }
const HIGHLIGHTED = ['css', 'html', 'js', 'json', 'mjs', 'proto', 'py', 'sh', 'ts', 'tsx', 'yaml', 'yml']

const exists = (path) => !path.startsWith('..') && existsSync(join(ROOT, path))
const isBrowsable = (path) => BROWSABLE.some((folder) => `${path}/`.startsWith(`${folder}/`))

/** Writes the pages and images, and returns the routes of the pages that show a source file or list a folder. */
export function stagePages() {
  const stager = new Stager()
  for (const path of [HOME, INDEX, ...BROWSABLE]) stager.add(path)
  return stager.run()
}

class Stager {
  /** The file or folder behind each route. It grows while `run` iterates over it. */
  #paths = new Map()
  #deadLinks = []

  add(path) {
    if (isApiReport(path)) return
    const readme = `${path}/README.md`
    const source = exists(readme) ? readme : path
    const route = routeOf(source)
    const other = this.#paths.get(route) ?? source
    if (other !== source) throw new Error(`${source} and ${other} would both be published as ${route}; rename one`)
    this.#paths.set(route, source)
  }

  run() {
    for (const [route, path] of this.#paths) write(PAGES, route, this.#render(path))
    if (this.#deadLinks.length > 0) throw new Error(`dead links:\n${this.#deadLinks.join('\n')}`)
    const sources = [...this.#paths].filter(([, path]) => !path.endsWith('.md') && !isImage(path))
    return sources.map(([route]) => route)
  }

  #render(path) {
    if (isImage(path)) return readFileSync(join(ROOT, path))
    if (isFolder(path)) return `${this.#heading(path)}\n${this.#listing({ folder: path, page: path })}`
    if (!path.endsWith('.md')) return `${this.#heading(path)}\n${codeBlock(path)}`
    const text = this.#document(path)
    if (!isBrowsable(path) || posix.basename(path) !== 'README.md') return text
    return `${text}\n## All files\n\n${this.#listing({ folder: posix.dirname(path), page: path })}`
  }

  #document(path) {
    return rewriteLinks(readText(ROOT, path), {
      resolveUrl: (url) => {
        const [file, fragment] = url.split('#')
        const target = posix.join(posix.dirname(path), decodeURI(file)).replace(/\/$/, '')
        if (exists(target)) return this.#link({ from: path, to: target }) + (fragment ? `#${fragment}` : '')
        this.#deadLinks.push(`${path}: ${url}`)
        return url
      },
      resolveCode: (code) => {
        const namesFile = code.includes('/') && isBrowsable(code) && exists(code)
        return namesFile ? this.#link({ from: path, to: code.replace(/\/$/, '') }) : undefined
      },
    })
  }

  #heading(path) {
    const folder = posix.dirname(path)
    if (!isBrowsable(folder)) return `# ${path}\n`
    return `# ${posix.basename(path)}\n\nIn [${folder}](${this.#link({ from: path, to: folder })})\n`
  }

  #listing({ folder, page }) {
    const items = readdirSync(join(ROOT, folder), { withFileTypes: true })
      .filter(({ name }) => !name.startsWith('.') && !['README.md', 'node_modules', 'dist'].includes(name))
      .map((entry) => {
        const label = entry.isDirectory() ? `${entry.name}/` : entry.name
        return `- [\`${label}\`](${this.#link({ from: page, to: `${folder}/${entry.name}` })})\n`
      })
    return items.join('')
  }

  #link({ from, to }) {
    this.add(to)
    return linkBetween({ from, to })
  }
}

function codeBlock(path) {
  const extension = posix.basename(path).split('.').at(-1)
  const language = HIGHLIGHTED.includes(extension) ? extension : (LANGUAGES[extension] ?? 'text')
  // The fence is longer than any in the file's comments.
  const fence = '`'.repeat(6)
  return `${fence}${language}\n${readText(ROOT, path).trimEnd()}\n${fence}\n`
}
