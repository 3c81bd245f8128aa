// Takes values and commands out of the guide to Kubernetes, so that the tests fail if they stop working.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { root } from '../conventions/project.js'
import { guide, type Replacements } from '../deploy/lifecycle/guides.js'

export type Values = { readonly [name: string]: unknown }

export const section = (heading: string, replacements?: Replacements) => guide('kubernetes', heading, replacements)

/** Returns the blocks of values in a text. */
function valuesIn(text: string): Values[] {
  return [...text.matchAll(/```yaml\n(.*?)```/gs)].map(([, block]) => parse(block!))
}

export const valuesOf = (heading: string, replacements?: Replacements) => valuesIn(section(heading, replacements).text)

export const allValues = () => valuesIn(readFileSync(join(root, 'docs/guides/kubernetes.md'), 'utf8'))

/** Merges as Helm does: maps key by key, whereas a list replaces the earlier one. */
export function mergeValues(earlier: Values, later: Values): Values {
  const isMap = (value: unknown): value is Values => value?.constructor === Object
  const merged = { ...earlier }
  for (const [name, value] of Object.entries(later)) {
    const old = earlier[name]
    merged[name] = isMap(old) && isMap(value) ? mergeValues(old, value) : value
  }
  return merged
}
