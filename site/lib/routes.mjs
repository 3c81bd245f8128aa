// Maps the paths of the repository to those of the site. Both are relative to their root, and use slashes.
import { statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { ROOT } from './paths.mjs'

export const HOME = 'site/home.md'
export const INDEX = 'docs/README.md'
/** On GitHub, links to the API lead to its reports. The site has the pages that TypeDoc generates instead. */
export const API_REPORTS = 'docs/reference/api-reports'
export const API = 'reference/api'

const FIXED_ROUTES = new Map([
  [HOME, 'index.md'],
  ['README.md', 'overview.md'],
  [INDEX, 'contents.md'],
  ['docs', 'contents.md'],
])

export const isImage = (path) => /\.(png|jpe?g|gif|svg|webp)$/.test(path)
export const isFolder = (path) => statSync(join(ROOT, path)).isDirectory()
export const isApiReport = (path) => path.startsWith(API_REPORTS)

/** Returns the path of the page or image that shows a file or folder. */
export function routeOf(path) {
  if (FIXED_ROUTES.has(path)) return FIXED_ROUTES.get(path)
  if (isApiReport(path)) return `${API}/index.md`
  // Static hosts hide names that begin with a dot.
  const visible = path.replace(/^docs\//, '').replaceAll(/(^|\/)\./g, '$1')
  // VitePress would take a name such as `[id]`, from a Next.js app, for a dynamic route of its own.
  const route = visible.replaceAll(/[[\]]/g, '')
  if (isImage(path)) return route
  if (isFolder(path)) return `${route}/index.md`
  if (path.endsWith('.md')) return route.replace(/README\.md$/, 'index.md').toLowerCase()
  return `${route.replaceAll('.', '-').toLowerCase()}.md`
}

/** Returns the relative link between the pages of two files or folders. */
export function linkBetween({ from, to }) {
  const link = posix.relative(posix.dirname(routeOf(from)), routeOf(to))
  return link.startsWith('../') ? link : `./${link}`
}
