// Completion scripts. They send the words before the cursor to the hidden command __complete, which prints one
// `WORD<tab>HELP` for each line, or `:files` or `:directories`. No script evaluates these words.
import { shortName } from '#model/install/installation.ts';

const bash = `# bash completion of photoncloud-ctl
_photoncloud_ctl() {
  local words=() part joined='' typed word rest program=photoncloud-ctl
  [[ $1 == */* ]] && program=\${1/#\\~/$HOME}
  # Bash splits words at colons and equals signs.
  for part in "\${COMP_WORDS[@]:1:COMP_CWORD}"; do
    if [[ \${#words[@]} -gt 0 && ( -n $joined || $part == [:=]* ) ]]; then
      words[\${#words[@]}-1]+=$part
    else
      words+=("$part")
    fi
    [[ $part == *[:=] ]] && joined=1 || joined=''
  done
  typed=\${words[\${#words[@]}-1]}
  COMPREPLY=()
  while IFS=$'\\t' read -r word rest; do
    case $word in
      :files) compopt -o default ;;
      :directories) compopt -o dirnames ;;
      # Bash replaces only the part of the word after the last split.
      *) COMPREPLY+=("\${word#"\${typed%"$2"}"}") ;;
    esac
  done < <("$program" __complete -- "\${words[@]}" </dev/null)
  if [[ \${#COMPREPLY[@]} == 1 && \${COMPREPLY[0]} == */ ]]; then compopt -o nospace; fi
} 2>/dev/null
complete -F _photoncloud_ctl photoncloud-ctl ${shortName}
`;

const zsh = `#compdef photoncloud-ctl ${shortName}
_photoncloud-ctl() {
  local line entry program=photoncloud-ctl
  local -a lines whole partial
  [[ $words[1] == */* ]] && program=\${~words[1]}
  lines=("\${(@f)$("$program" __complete -- "\${(@Q)words[2,CURRENT]}" </dev/null 2>/dev/null)}")
  case $lines[1] in
    '') return 1 ;;
    :files) compset -P '*='; _files; return ;;
    :directories) compset -P '*='; _files -/; return ;;
  esac
  for line in $lines; do
    entry=\${\${line%%$'\\t'*}//:/\\\\:}
    [[ $line == *$'\\t'?* ]] && entry+=:\${line#*$'\\t'}
    if [[ $line == */$'\\t'* ]]; then partial+=("$entry"); else whole+=("$entry"); fi
  done
  _describe command whole -- partial -S ''
}
if [[ $funcstack[1] == _photoncloud-ctl ]]; then _photoncloud-ctl "$@"; else compdef _photoncloud-ctl 'photoncloud-ctl' ${shortName}; fi
`;

const fish = `# fish completion of photoncloud-ctl
function __photoncloud_ctl
    set -l words (commandline -opc)
    set -l typed (commandline -ct)
    set -l program photoncloud-ctl
    string match -q '*/*' -- $words[1]; and set program (string replace -r '^~' $HOME -- $words[1])
    set -l lines ($program __complete -- $words[2..-1] "$typed" </dev/null 2>/dev/null)
    switch "$lines[1]"
        case :files
            __fish_complete_path "$typed"
        case :directories
            __fish_complete_directories "$typed"
        case '*'
            printf '%s\\n' $lines
    end
end
complete -f -c photoncloud-ctl -a '(__photoncloud_ctl)'
complete -f -c ${shortName} -a '(__photoncloud_ctl)'
`;

export const scripts: Readonly<Record<string, string>> = { bash, zsh, fish };
