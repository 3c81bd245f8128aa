import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { root } from '../conventions/project.js'
import { parseHistory } from './history-file.js'

export interface Case {
  readonly name: string
  readonly verdict: 'legal' | 'illegal'
  readonly text: string
  readonly history: readonly Operation[]
}

const folder = join(root, 'test/histories/corpus')

/** Small histories whose verdict is obvious: `legal.NAME.jsonl` and `illegal.NAME.jsonl`. */
export function corpus(): Case[] {
  return readdirSync(folder)
    .sort()
    .map((file) => {
      const [verdict, name] = file.split('.') as ['legal' | 'illegal', string]
      const text = readFileSync(join(folder, file), 'utf8')
      return { name: name.replaceAll('-', ' '), verdict, text, history: parseHistory(text) }
    })
}
