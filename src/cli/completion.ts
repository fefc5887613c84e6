import type { Command } from "commander";

/** What may follow a command: " members" and its words, each with what it is for. */
interface Place {
  readonly path: string;
  readonly commands: readonly (readonly [word: string, description: string])[];
  readonly options: readonly (readonly [word: string, description: string])[];
}

function* placesOf(command: Command, path = "", outer: Place["options"] = []): Generator<Place> {
  const own = command.options.filter(({ hidden }) => !hidden);
  const options = [
    ...own.map((option) => [option.long ?? option.short ?? "", option.description] as const),
    ...outer,
  ];
  yield {
    path,
    commands: command.commands.map((each) => [each.name(), each.description()] as const),
    options,
  };
  for (const each of command.commands)
    yield* placesOf(each, `${path} ${each.name()}`, path === "" ? options : outer);
}

/** File names come where nothing of ours fits. */
function bash(places: readonly Place[]): string {
  const known = places.slice(1).map(({ path }) => `"${path}"`);
  const cases = places.map(({ path, commands, options }) => {
    const words = [...commands, ...options].map(([word]) => word);
    return `    "${path}") words="${words.join(" ")}" ;;`;
  });
  return `_holdfast() {
  local word path="" words=""
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$path $word" in
      ${known.join("|")}) path="$path $word" ;;
    esac
  done
  case "$path" in
${cases.join("\n")}
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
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
  const lines = places.flatMap(({ path, commands, options }) => {
    const here = `complete -c holdfast -n ${literal(`test "$(__holdfast_path)" = "${path}"`)}`;
    return [
      ...commands.map(([word, text]) => `${here} -f -a ${word} -d ${literal(text)}`),
      ...options.map(
        ([word, text]) =>
          `${here} ${word.startsWith("--") ? `-l ${word.slice(2)}` : `-s ${word.slice(1)}`} -d ${literal(text)}`,
      ),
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
