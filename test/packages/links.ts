import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

const proseOf = (page: string) => readFileSync(page, 'utf8').replaceAll(/```[\s\S]*?```/g, '')

/** The anchors that GitHub derives from the headings of a page. */
export function anchorsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.*)/gm)].map(([, title]) =>
    title!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
}

/** Returns the relative targets of a page's links and images, whether inline, defined apart, or in HTML. */
export function linksOf(page: string): string[] {
  const matches = proseOf(page).matchAll(/(?:\]\(|^\[[^\]]+\]: |\b(?:src|srcset|href)=")([^)"\s]+)/gm)
  return [...matches].map(([, target]) => target!).filter((target) => !/^\w+:|^\//.test(target))
}

/** Lists the links of a page that lead to a missing file or section, or out of `folder`. */
export function deadLinksOf(page: string, folder: string): string[] {
  const isAlive = (link: string) => {
    const [path, anchor] = link.split('#')
    const target = path ? join(dirname(page), path) : page
    if (relative(folder, target).startsWith('..') || !existsSync(target)) return false
    return anchor === undefined || !target.endsWith('.md') || anchorsOf(target).includes(anchor)
  }
  return linksOf(page)
    .filter((link) => !isAlive(link))
    .map((link) => `${relative(folder, page)} links to ${link}`)
}

/** Lists the Markdown files of a package, without those of its dependencies. */
export function pagesIn(folder: string): string[] {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return paths
    .filter((path) => path.endsWith('.md') && !path.startsWith('node_modules'))
    .map((path) => join(folder, path))
}
