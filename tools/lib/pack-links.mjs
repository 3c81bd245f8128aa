// Adapts the Markdown of a package, whose relative links were written for the whole checkout.
//
// A link to a file that is left out becomes text that names its path, which also hides a file that should have been
// packed.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

/** The name of the checkout's README in a package, which has a README of its own. */
export const OVERVIEW = 'OVERVIEW.md'

/** Matches a code block, or else a relative link with its text, path and anchor. */
const BLOCK_OR_LINK = /```[\s\S]*?```|!?\[((?:[^[\]]|\[[^[\]]*\])*)\]\((?!\w+:)([^)#]+)(#[^)]*)?\)/g
const ABOUT_REPOSITORY = /<!-- repository -->.*?<!-- \/repository -->\n*/gs

/** Rewrites each page in the `folder` of a package, so that none links to a file that the package lacks. */
export function adaptLinks(folder) {
  const pages = readdirSync(folder, { recursive: true }).filter((path) => path.endsWith('.md'))
  for (const page of pages) {
    const adapt = (match, text, path, anchor = '') => {
      if (path === undefined) return match
      const target = join(dirname(page), path)
      if (target === 'README.md') return `[${text}](${relative(dirname(page), OVERVIEW)}${anchor})`
      if (existsSync(join(folder, target))) return match
      const isNamed = text.replaceAll('`', '') === target
      return isNamed ? `${text} (in the repository)` : `${text} (\`${target}\` in the repository)`
    }
    const markdown = readFileSync(join(folder, page), 'utf8').replaceAll(ABOUT_REPOSITORY, '')
    writeFileSync(join(folder, page), markdown.replaceAll(BLOCK_OR_LINK, adapt))
  }
}
