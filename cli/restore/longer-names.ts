import type { RestoreItem, Selection, Selector } from './types.js'

const ENDS_IN_WORD = /[\p{L}\p{N}]$/u
const STARTS_WITH_WORD = /^[\p{L}\p{N}]/u

/**
 * The prefix `acme` also matches `acme2/plan`. If the backup has `acme` or `acme/plan`, the prefix is a whole name, and
 * the longer one probably belongs to another tenant. This returns a selection that changes no such item, and leaves out
 * those that another selector names.
 */
export async function protectLongerNames(selection: Selection, all: readonly Selector[]): Promise<Selection> {
  if (!(await hasWholeName(selection))) return selection
  return {
    ...selection,
    async *items() {
      for await (const item of selection.items()) {
        if (matchesWholeName(selection, item)) yield item
        else if (!all.some((other) => matchesWholeName(other, item))) yield asConflict(selection, item)
      }
    },
  }
}

async function hasWholeName(selection: Selection): Promise<boolean> {
  if (!ENDS_IN_WORD.test(selection.namePrefix ?? '')) return false
  for await (const item of selection.items()) if (matchesWholeName(selection, item)) return true
  return false
}

function matchesWholeName({ namePrefix }: Selector, { name }: RestoreItem): boolean {
  if (namePrefix === undefined || !name.startsWith(namePrefix)) return false
  return !ENDS_IN_WORD.test(namePrefix) || !STARTS_WITH_WORD.test(name.slice(namePrefix.length))
}

function asConflict({ label }: Selector, item: RestoreItem): RestoreItem {
  return {
    name: item.name,
    async restore(options) {
      const outcome = await item.restore({ ...options, dryRun: true })
      if (outcome.status === 'unchanged' || outcome.status === 'skipped') return outcome
      const advice = 'end the prefix with a separator, or add a selector for this name'
      return { status: 'conflict', reason: `${label} matches only a part of its name; ${advice}` }
    },
  }
}
