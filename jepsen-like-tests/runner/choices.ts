import { allNemeses, groupsOf } from '../nemeses/index.js'
import type { Nemesis } from '../nemeses/types.js'
import { workloads } from '../workloads/index.js'
import type { Workload } from '../workloads/types.js'
import { UsageError } from './command.js'

/** Resolves a list such as `register,set`. */
export function findWorkloads(list: string): Workload[] {
  return namesOf(list).map((name) => {
    const found = workloads.find((workload) => workload.name === name)
    if (found !== undefined) return found
    throw new UsageError(
      `there is no workload ${name}; there are: ${workloads.map((workload) => workload.name).join(', ')}`,
    )
  })
}

/** Resolves a list such as `kill,partition-ring`, which may contain groups, to nemeses for one run. */
export function findNemeses(list: string): Nemesis[] {
  const nemeses = allNemeses()
  const groups = groupsOf(nemeses)
  const found = new Set<Nemesis>()
  for (const name of namesOf(list)) {
    const matches = groups.get(name) ?? nemeses.filter((nemesis) => nemesis.name === name)
    if (matches.length === 0) {
      const similar = nemeses.map((nemesis) => nemesis.name).filter((other) => other.startsWith(name.slice(0, 3)))
      const suggestion = similar.length === 0 ? '' : `; did you mean ${similar.join(', ')}?`
      throw new UsageError(
        `there is no nemesis ${name}${suggestion}; --list names all, groups are ${[...groups.keys()].join(', ')}`,
      )
    }
    for (const nemesis of matches) found.add(nemesis)
  }
  return [...found]
}

function namesOf(list: string): string[] {
  return list
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '')
}

/** The output of `--list`. */
export function formatChoices(): string {
  const rows = (title: string, items: readonly { name: string; about: string }[]): string =>
    [title, ...items.map(({ name, about }) => `  ${name.padEnd(22)} ${about}`)].join('\n')
  const nemeses = allNemeses()
  const groups = [...groupsOf(nemeses)].map(([name, members]) => {
    return { name, about: name === 'all' ? `all ${members.length}` : `the ${members.length} that begin with ${name}-` }
  })
  return [rows('workloads', workloads), rows('nemeses', nemeses), rows('groups of nemeses', groups)].join('\n\n')
}
