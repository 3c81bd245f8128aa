import type { Command } from 'commander'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { updateEnv } from '../../src/platform/deploy/operations.js'
import type { EnvValue } from '../../src/platform/deploy/rows.js'
import { NewSecretCheck } from '../../src/platform/deploy/secret-search.js'
import { encryptSecret, generateSecretsKey } from '../../src/platform/deploy/secrets.js'
import { readSpec } from '../../src/platform/deploy/spec.js'
import type { DeployContext } from '../../src/platform/deploy/types.js'
import { waitForRunners } from '../../src/platform/deploy/waiting.js'
import { describeGuessable, isGuessable } from '../../src/platform/runner/node/secret-parts.js'
import { printWarnings, withDeployment } from '../admin/deployments.js'
import { clusterCommand, commandGroup, localCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { readSecret } from '../input/secret.js'
import { createKeyFile } from '../output/output-file.js'
import { oneLine, table } from '../output/tables.js'
import { type Terminal, writeLine, writeResult } from '../output/terminal.js'

interface SetOptions extends ClusterOptions {
  readonly secret?: true
  readonly allowShort?: true
}

export function envCommand(context: Context): Command {
  return commandGroup('env', {}, [
    listCommand(context),
    setCommand(context),
    unsetCommand(context),
    createKeyCommand(context),
  ])
}

function listCommand(context: Context): Command {
  return clusterCommand('list', {
    summary: "list an app's variables, without the values of secrets",
    examples: ['holdfast env list shop'],
  })
    .addArgument(appArgument())
    .action(async (app: string, options: ClusterOptions) => {
      const { env } = await withDeployment(context, options, { app, permission: 'inspect' }, readSpec)
      const variables = Object.entries(env).map(([name, stored]) =>
        'value' in stored ? { name, secret: false, value: stored.value } : { name, secret: true },
      )
      const rows = variables.map(({ name, value }) => [name, oneLine(value ?? '[secret]')])
      await writeResult(context.terminal, options, variables, table(['NAME', 'VALUE'], rows))
    })
}

function setCommand(context: Context): Command {
  return clusterCommand('set', {
    summary: "set variables, and replace the app's hosts",
    details: `
Variables belong to the app, so they can be set before the first deploy, and survive a rollback. A
secret is encrypted to the --secrets-key of the app's runners, so the command waits for one to
start. A secret is refused if one of the app's stored releases contains it.`,
    examples: ['holdfast env set shop CURRENCY=EUR REGION=eu', 'holdfast env set shop API_KEY --secret < key.txt'],
  })
    .addArgument(appArgument())
    .argument('<variable...>', 'NAME=VALUE, or one NAME with --secret')
    .option('--secret', 'read the value from standard input, without line breaks at its end, and encrypt it')
    .option('--allow-short', 'with --secret, accept a password of under 12 characters, which errors will not mask')
    .action((app: string, variables: string[], options: SetOptions) =>
      withDeployment(context, options, { app, permission: 'deploy', mayBeNew: true }, async (deployment) => {
        const set = options.secret ? setSecret : setPlain
        const names = await set(deployment, variables, context.terminal, options)
        await writeResult(context.terminal, options, { app, set: names }, `set ${names.join(', ')} for ${app}`)
      }),
    )
}

function unsetCommand(context: Context): Command {
  return clusterCommand('unset', {
    summary: "remove variables or secrets, and replace the app's hosts",
    examples: ['holdfast env unset shop API_KEY'],
  })
    .addArgument(appArgument())
    .argument('<name...>', 'the variables')
    .action((app: string, names: string[], options: ClusterOptions) =>
      withDeployment(context, options, { app, permission: 'deploy' }, async (deployment) => {
        // A misspelled name must not look like a revoked secret.
        const { env } = await readSpec(deployment)
        const missing = names.find((name) => !Object.hasOwn(env, name))
        if (missing !== undefined) {
          throw new HoldfastError(
            'CONDITION_FAILED',
            `${app} has no variable ${missing}; see \`holdfast env list ${app}\``,
          )
        }
        const changes = Object.fromEntries(names.map((name) => [name, null]))
        printWarnings(context.terminal, await updateEnv(deployment, changes))
        await writeResult(context.terminal, options, { app, unset: names }, `unset ${names.join(', ')} for ${app}`)
      }),
    )
}

function createKeyCommand({ terminal }: Context): Command {
  return localCommand('create-key', {
    summary: 'create the private key with which runners decrypt secrets',
    details: 'Keep a copy: backups do not contain the key. An existing file is never overwritten.',
    examples: ['holdfast env create-key secrets.key'],
    json: false,
  })
    .argument('<file>', 'the file to create')
    .action(async (file: string) => {
      await createKeyFile(file, generateSecretsKey())
      await writeLine(terminal, `created ${file}; pass it to every runner as --secrets-key`)
    })
}

/** Returns the names that it has set, as does `setSecret`. */
async function setPlain(
  deployment: DeployContext,
  variables: readonly string[],
  terminal: Terminal,
  { allowShort }: SetOptions,
): Promise<string[]> {
  if (allowShort)
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      '--allow-short needs --secret, without which the value is not encrypted',
    )
  const entries = variables.map(plainEntry)
  printWarnings(terminal, await updateEnv(deployment, Object.fromEntries(entries)))
  return entries.map(([name]) => name)
}

function plainEntry(text: string): [string, EnvValue] {
  const at = text.indexOf('=')
  if (at < 0) throw invalidArgument('the variable', text, 'NAME=VALUE, or NAME with --secret')
  return [text.slice(0, at), { value: text.slice(at + 1) }]
}

async function setSecret(
  deployment: DeployContext,
  [name = '', ...others]: readonly string[],
  terminal: Terminal,
  { allowShort }: SetOptions,
): Promise<string[]> {
  if (name.includes('=') || others.length > 0) {
    const why = 'other users of this machine can see arguments'
    throw new HoldfastError('INVALID_ARGUMENT', `with --secret, pass one NAME, and its value on standard input: ${why}`)
  }
  const publicKey = await publicKeyOf(deployment)
  const value = await readSecret(terminal, 'the secret')
  if (isGuessable(value)) {
    const problem = describeGuessable(name)
    if (!allowShort)
      throw new HoldfastError('INVALID_ARGUMENT', `${problem}. If you cannot choose it, pass --allow-short`)
    printWarnings(terminal, [problem])
  }
  const secret = await encryptSecret(publicKey, { app: deployment.app, name }, value)
  const check = new NewSecretCheck(deployment, { name, value })
  const warnings = await updateEnv(deployment, { [name]: { secret } }, (spec) => check.run(spec))
  printWarnings(terminal, [...check.warnings, ...warnings])
  return [name]
}

/** Any runner of the app may have to decrypt the secret, so all of them must have the same key. */
async function publicKeyOf(deployment: DeployContext): Promise<string> {
  const { app } = deployment
  const runners = await waitForRunners(deployment)
  const [key, ...others] = new Set(runners.map(({ publicKey }) => publicKey))
  if (key && others.length === 0) return key
  const problem = `the runners of ${app} (${runners.map(({ name }) => name).join(', ')}) do not share a key`
  const advice = 'create one with `holdfast env create-key`, and pass it to each of them as --secrets-key'
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
}
