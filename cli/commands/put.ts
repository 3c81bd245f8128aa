import { type Command, Option } from 'commander'
import type { Codec } from '../../src/client/index.js'
import { formatDuration } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { decodeText } from '../../src/common/process/user-text.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { expectWritable } from '../data/write-guard.js'
import { type ClusterOptions, duration, integer, rawOption } from '../input/arguments.js'
import { checkValidUtf8, parseKey } from '../input/keys.js'
import { bytesOfArgument, codecOption } from '../input/values.js'
import { inputOf, type Terminal, writeJson, writeLine } from '../output/terminal.js'

/** Enough for a value of the largest size, in base64 or with escapes. */
const INPUT_BYTES_MAX = 8 * limits.valueBytesMax

interface PutOptions extends ClusterOptions {
  readonly raw?: true
  readonly codec: Codec
  readonly ifVersion?: number
  readonly ifAbsent?: true
  readonly ttl?: number
}

export function putCommand(context: Context): Command {
  return clusterCommand('put', {
    details: `
Prints the version of the write, for use with --if-version. If a condition fails, nothing changes
and the exit code is 1. Put -- before a key or value that begins with a dash.`,
    examples: [
      'holdfast put greeting hello',
      `holdfast put '["user",7]' '{"name":"Ada"}' --codec json`,
      'holdfast put greeting hi --if-absent',
      'holdfast put login/3f9a ada --ttl 30m',
      'holdfast put java-options -- -Xmx2g',
      'gzip -c notes.txt | holdfast put notes - --codec bytes',
    ],
  })
    .argument('<key>', 'the key')
    .argument('<value>', 'the value, or - to read it from standard input')
    .addOption(codecOption('utf8'))
    .option('--if-version <n>', 'only if the key has this version; a missing key has version 0', integer({ min: 0 }))
    .addOption(new Option('--if-absent', 'only if the key does not exist').conflicts('ifVersion'))
    .option('--ttl <duration>', 'delete the key after this time (default: never, even if it had a TTL)', duration())
    .addOption(rawOption())
    .action(async (keyText: string, valueText: string, options: PutOptions) => {
      const key = parseKey(keyText, options)
      const value = await storedValue(valueText, options.codec, context.terminal)
      const { version } = await withCluster(context, options, async (db) => {
        await expectWritable(db, key)
        return db.put(key, value, {
          codec: options.codec,
          raw: true,
          ...(options.ttl === undefined ? {} : { ttl: formatDuration(options.ttl) }),
          ...(options.ifVersion === undefined ? {} : { ifVersion: options.ifVersion }),
          ...(options.ifAbsent === undefined ? {} : { ifAbsent: options.ifAbsent }),
        })
      })
      if (options.json) await writeJson(context.terminal, { version })
      else await writeLine(context.terminal, `stored (version ${version})`)
    })
}

/** The bytes to store: from the argument, or from standard input if the argument is -. */
async function storedValue(argument: string, codec: Codec, terminal: Terminal): Promise<Uint8Array> {
  if (argument !== '-') {
    checkValidUtf8(argument, 'the value', 'pass it on standard input, with - as value')
    return bytesOfArgument(argument, codec)
  }
  const bytes = new Uint8Array(await readAllInput(terminal))
  if (codec === 'bytes') return bytes
  return bytesOfArgument(decodeText(bytes, `standard input, which codec ${codec} expects as text,`), codec)
}

async function readAllInput(terminal: Terminal): Promise<Buffer> {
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
