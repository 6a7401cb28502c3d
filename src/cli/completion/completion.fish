# fish completion of photoncloud-ctl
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
            printf '%s\n' $lines
    end
end
complete -f -c photoncloud-ctl -a '(__photoncloud_ctl)'
complete -f -c pcctl -a '(__photoncloud_ctl)'
