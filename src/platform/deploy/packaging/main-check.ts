import type { Plugin } from 'rolldown'
import { loadRolldown } from './syntax.js'

const MAIN_CHECK = /^(require\.main\s*[!=]==?\s*module|module\s*[!=]==?\s*require\.main)$/

/** Translates `require.main === module`, by which a CommonJS file asks whether it is the program, for an ES module. */
export function translateMainCheck(file: string): Plugin {
  return {
    name: 'holdfast-main-check',
    async transform(code, id) {
      if (id !== file || !code.includes('require.main')) return null
      const { parseSync, Visitor } = await loadRolldown()
      const parts: string[] = []
      let copied = 0
      new Visitor({
        BinaryExpression({ start, end, operator }) {
          if (!MAIN_CHECK.test(code.slice(start, end))) return
          parts.push(code.slice(copied, start), `globalThis.process.argv[1] ${operator} __filename`)
          copied = end
        },
      }).visit(parseSync(file, code).program)
      return { code: parts.join('') + code.slice(copied), map: null }
    },
  }
}
