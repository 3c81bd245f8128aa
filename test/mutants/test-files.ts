import ts from 'typescript'
import { filesUnder, readSource, visit } from '../conventions/project.js'
import type { TestKiller } from './mutant.js'

/** What Vitest or a template literal fills in: `%s`, `$name` or an expression. */
const PLACEHOLDER = /%[sdifjo#$]|\$\w+(?:\.\w+)*/

export const TEST_FILES = filesUnder('test', '.test.ts')

/** Returns the path of a test file without its tier and extension, which stays the same if it changes tiers. */
export function stemOf(file: string): string {
  return file.replace(/(\.slow|\.full)?\.test\.[jt]s$/, '')
}

/** Returns the files that declare a test. There are several if tiers share the cases of a table. */
export function filesOf({ test, title }: TestKiller): string[] {
  const tiers = TEST_FILES.filter((file) => stemOf(file) === test)
  return tiers.filter((file) => titlesIn(file).some((template) => matchesTemplate(title, template)))
}

/** Returns the titles in a test file as they are written, with their placeholders. */
export function titlesIn(file: string): string[] {
  const { tree } = readSource(file)
  const titles: string[] = []
  visit(tree, (node) => {
    if (!ts.isCallExpression(node) || !/^(it|test|expensive)\b/.test(node.expression.getText())) return
    const [title] = node.arguments
    if (title === undefined) return
    if (ts.isStringLiteralLike(title)) titles.push(title.text)
    if (ts.isTemplateExpression(title)) {
      titles.push([title.head.text, ...title.templateSpans.map(({ literal }) => literal.text)].join('%s'))
    }
  })
  return titles
}

function matchesTemplate(title: string, template: string): boolean {
  const pattern = template.split(PLACEHOLDER).map(escapeRegExp).join('.*')
  return new RegExp(`^${pattern}$`).test(title)
}

export function escapeRegExp(text: string): string {
  return text.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')
}
