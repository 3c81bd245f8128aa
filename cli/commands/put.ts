import { Argument, Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import type { Codec } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption, integer, jsonOption, rawOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { parseKey, checkValidUtf8 } from '../input/keys.js'
import { inputOf, type Terminal, writeJson, writeLine } from '../output/terminal.js'
import { bytesOfArgument, codecOption, textFromBytes } from '../input/values.js'

/** Enough for a value of the largest size, in base64 or with escapes. */
const INPUT_BYTES_MAX = 8 * limits.valueBytesMax

interface PutOptions extends ClusterOptions {
  readonly raw?: true
  readonly codec: Codec
  readonly ifVersion?: number
  readonly ifAbsent?: true
}

export function putCommand(context: Context): Command {
  return new Command('put')
    .description('store a value under a key')
    .addArgument(new Argument('<key>', 'the key'))
    .addArgument(new Argument('<value>', 'the value, or - to read it from standard input'))
    .addOption(codecOption('utf8'))
    .addOption(
      new Option('--if-version <n>', 'only if the key has this version (0: only if it does not exist)')
        .argParser(integer({ min: 0, max: Number.MAX_SAFE_INTEGER }))
        .conflicts('ifAbsent'),
    )
    .addOption(new Option('--if-absent', 'only if the key does not exist'))
    .addOption(rawOption())
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Prints the version of the write. If a condition does not hold, nothing changes and the exit code is
1.

Examples:
  holdfast put greeting hello
  holdfast put '["user",7]' '{"name":"Ada"}' --codec json
  holdfast put greeting hi --if-absent
  gzip -c notes.txt | holdfast put notes - --codec bytes`,
    )
    .action(async (keyText: string, valueText: string, options: PutOptions) => {
      const key = parseKey(keyText, options)
      const value = await storedValue(valueText, options.codec, context.terminal)
      const { version } = await withCluster(context, options, (db) =>
        db.put(key, value, {
          codec: options.codec,
          raw: true,
          ...(options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }),
          ...(options.ifAbsent === undefined ? {} : { ifAbsent: options.ifAbsent }),
        }),
      )
      if (options.json) await writeJson(context.terminal, { version })
      else await writeLine(context.terminal, String(version))
    })
}

/** The bytes to store: from the argument, or from standard input if the argument is -. */
async function storedValue(argument: string, codec: Codec, terminal: Terminal): Promise<Uint8Array> {
  if (argument !== '-') {
    checkValidUtf8(argument, 'the value', 'pass it on standard input, with - as value')
    return bytesOfArgument(argument, codec)
  }
  const bytes = new Uint8Array(await wholeInput(terminal))
  if (codec === 'bytes') return bytes
  const text = textFromBytes(bytes, `standard input, which codec ${codec} expects as text,`)
  return bytesOfArgument(text, codec)
}

async function wholeInput(terminal: Terminal): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  let size = 0
  for await (const chunk of inputOf(terminal)) {
    chunks.push(chunk)
    size += chunk.length
    if (size > INPUT_BYTES_MAX) {
      throw new HoldfastError(
        'TOO_LARGE',
        `standard input has more than ${INPUT_BYTES_MAX} bytes, which exceeds the maximum size of a value`,
      )
    }
  }
  return Buffer.concat(chunks)
}
