import type { Command, Option } from "commander";
import { FORMATS } from "./context.js";

/** Values that a command checks itself, in its own words. */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  "--output": FORMATS,
  "--storage": ["ceph", "gluster", "nfs", "other", "local", "none"],
};

/** An option that takes a value: one of `words`, a file's name, or what no script can know. */
interface Valued {
  readonly flags: readonly string[];
  readonly words: readonly string[];
  readonly isFile: boolean;
}

function valuedOf({ short, long, flags, argChoices }: Option): Valued {
  return {
    flags: [short, long].filter((flag) => flag !== undefined),
    words: argChoices ?? VALUES[long ?? ""] ?? [],
    isFile: /<(file|directory)>/.test(flags),
  };
}

/** What may follow a command: " members" and its words, each with what it is for. */
interface Place {
  readonly path: string;
  readonly commands: readonly (readonly [word: string, description: string])[];
  readonly options: readonly (readonly [word: string, description: string])[];
  readonly valued: readonly Valued[];
}

function* placesOf(command: Command, path = "", outer: readonly Option[] = []): Generator<Place> {
  const options = [...command.options.filter(({ hidden }) => !hidden), ...outer];
  const words = path === " completion" ? shells.map((shell) => [shell, `for ${shell}`] as const) : [];
  yield {
    path,
    commands: [...command.commands.map((each) => [each.name(), each.description()] as const), ...words],
    options: options.map((option) => [option.long ?? option.short ?? "", option.description] as const),
    valued: options.filter(({ required }) => required).map(valuedOf),
  };
  for (const each of command.commands)
    yield* placesOf(each, `${path} ${each.name()}`, path === "" ? options : outer);
}

/** Branches for a `case` over the path and the word before the cursor. Options of the program hold at every path. */
function valueCases(places: readonly Place[], complete: (option: Valued) => string): string {
  const isGlobal = ({ flags }: Valued) => places[0]?.valued.some((each) => each.flags[0] === flags[0]);
  return places
    .flatMap(({ path, valued }) =>
      valued
        .filter((option) => path === "" || !isGlobal(option))
        .map((option) => {
          const patterns = option.flags.map((flag) => `${path === "" ? "*" : ""}"${path} ${flag}"`);
          return `    ${patterns.join("|")}) ${complete(option)} ;;`;
        }),
    )
    .join("\n");
}

/** File names come where nothing of ours fits. */
function bash(places: readonly Place[]): string {
  const known = places.slice(1).map(({ path }) => `"${path}"`);
  const cases = places.map(({ path, commands, options }) => {
    const words = [...commands, ...options].map(([word]) => word);
    return `    "${path}") words="${words.join(" ")}" ;;`;
  });
  const values = valueCases(places, ({ words, isFile }) =>
    isFile ? "COMPREPLY=(); return" : `words="${words.join(" ")}"; compopt +o default 2>/dev/null`,
  );
  return `_holdfast() {
  local word path="" words="" current="\${COMP_WORDS[COMP_CWORD]}" before="\${COMP_WORDS[COMP_CWORD-1]}"
  # --output=json is three words.
  [[ "$before" != = ]] || before="\${COMP_WORDS[COMP_CWORD-2]}"
  [[ "$current" != = ]] || current=""
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$path $word" in
      ${known.join("|")}) path="$path $word" ;;
    esac
  done
  case "$path" in
${cases.join("\n")}
  esac
  case "$path $before" in
${values}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o default -F _holdfast holdfast
`;
}

/** Found by its name in a directory of `fpath`, or read with `source`. */
function zsh(places: readonly Place[]): string {
  const known = places.slice(1).map(({ path }) => `"${path}"`);
  const described = (words: Place["commands"]) =>
    words.map(([word, text]) => quoted(`${word}:${text}`, "'\\''")).join(" ");
  const cases = places.map(
    ({ path, commands, options }) =>
      `    "${path}") commands=(${described(commands)}); options=(${described(options)}) ;;`,
  );
  const values = valueCases(
    places,
    ({ words, isFile }) => `${isFile ? "_files" : `compadd -- ${words.join(" ")}`}; return`,
  );
  return `#compdef holdfast
compdef _holdfast holdfast
_holdfast() {
  local word place=""
  local -a commands options
  for word in "\${(@)words[2,CURRENT-1]}"; do
    case "$place $word" in
      ${known.join("|")}) place="$place $word" ;;
    esac
  done
  case "$place" in
${cases.join("\n")}
  esac
  case "$place $words[CURRENT-1]" in
${values}
  esac
  if [[ "$PREFIX" == -* ]]; then
    _describe -o option options
  elif (( $#commands )); then
    _describe command commands
  else
    _files
  fi
}
[[ "$funcstack[1]" != _holdfast ]] || _holdfast
`;
}

/** In single quotes, with the way in which a shell has one in them. */
function quoted(text: string, quote: string): string {
  return `'${text.replaceAll("'", quote)}'`;
}

function fish(places: readonly Place[]): string {
  const literal = (text: string) => quoted(text.replaceAll("\\", "\\\\"), "\\'");
  const lines = places.flatMap(({ path, commands, options, valued }) => {
    const here = `complete -c holdfast -n ${literal(`test "$(__holdfast_path)" = "${path}"`)}`;
    const optionOf = (word: string) => {
      const { flags = [word], words, isFile } = valued.find((each) => each.flags.includes(word)) ?? {};
      const names = flags.map((flag) =>
        flag.startsWith("--") ? `-l ${flag.slice(2)}` : `-s ${flag.slice(1)}`,
      );
      const value = words === undefined ? [] : [isFile ? "-r" : `-x -a ${literal(words.join(" "))}`];
      return [...names, ...value].join(" ");
    };
    return [
      ...commands.map(([word, text]) => `${here} -f -a ${word} -d ${literal(text)}`),
      ...options.map(([word, text]) => `${here} ${optionOf(word)} -d ${literal(text)}`),
    ];
  });
  return `function __holdfast_path
  set -l path ""
  for word in (commandline -opc)[2..]
    contains -- "$path $word" ${places
      .slice(1)
      .map(({ path }) => literal(path))
      .join(" ")}
    and set path "$path $word"
  end
  echo "$path"
end
${lines.join("\n")}
`;
}

const SHELLS = { bash, zsh, fish } as const;

/** Names of the shells that can be served. */
export const shells: readonly string[] = Object.keys(SHELLS);

/** A script that teaches a shell the whole command line; undefined for one that is not known. */
export function completionFor(shell: string, program: Command): string | undefined {
  return Object.hasOwn(SHELLS, shell)
    ? SHELLS[shell as keyof typeof SHELLS]([...placesOf(program)])
    : undefined;
}
